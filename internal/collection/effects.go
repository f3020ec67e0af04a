package collection

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"strconv"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// Element is an element of a collection, as a record of the log sets or removes it.
type Element struct {
	Type  kv.Type
	Name  []byte // field or member, or the id of a stream's entry; nil for an element of a list
	Value []byte // of a field, an element of a list, or a score as text; of an entry all its texts, with spaces between
	Until int64  // when a field expires, unix milliseconds; 0: never
	texts [][]byte
}

// ElementOf is what a row holds, as an effect on a RowCollection tells; ok is false for rows that only help to find others.
func ElementOf(name, value []byte) (e Element, ok bool) {
	switch name[0] {
	case layout.NameField:
		e = Element{Type: kv.TypeHash, Name: name[hashedHead:]}
		if len(value) > 0 {
			e.Until, e.Value = splitTime(value)
		}
	case layout.NameMember:
		e = Element{Type: kv.TypeSet, Name: name[hashedHead:]}
	case layout.NameScore:
		e = Element{Type: kv.TypeZSet, Name: name[hashedHead:]}
		if len(value) == 8 {
			e.Value = scoreText(math.Float64frombits(binary.BigEndian.Uint64(value)))
		}
	case layout.NameElement:
		e = Element{Type: kv.TypeList, Value: value}
	case layout.NameEntry:
		if len(name) != 1+streamIDLen {
			return e, false
		}
		e = Element{Type: kv.TypeStream, Name: streamIDOf(name[1:]).AppendText(nil)}
		if len(value) > 0 {
			Texts(value, func(int) {}, func(t []byte) { e.texts = append(e.texts, t) })
			e.Value = bytes.Join(e.texts, []byte{' '})
		}
	default:
		return e, false
	}
	return e, true
}

func scoreText(v float64) []byte { return strconv.AppendFloat(nil, v, 'g', -1, 64) }

// Elements are those of a packed collection, by its meta row; nil if it has rows.
func Elements(typ kv.Type, body []byte) (list []Element) {
	e := kv.Entry{Type: typ, Value: body}
	if len(body) > 0 && body[0]&layout.FlagRows != 0 {
		return nil
	}
	add := func(name, value []byte) bool {
		list = append(list, Element{Type: typ, Name: name, Value: value})
		return true
	}
	var err error
	switch typ {
	case kv.TypeHash:
		var h Hash
		if err = h.Open(nil, nil, e, true); err == nil {
			err = h.EachUntil(func(field, value []byte, expireAt int64) bool {
				list = append(list, Element{Type: typ, Name: field, Value: value, Until: expireAt})
				return true
			})
		}
	case kv.TypeSet:
		var s Set
		if err = s.Open(nil, nil, e, true); err == nil {
			err = s.Each(func(m []byte) bool { return add(m, nil) })
		}
	case kv.TypeZSet:
		var z ZSet
		if err = z.Open(nil, nil, e, true); err == nil {
			err = z.All(func(e Scored) bool { return add(e.Member, scoreText(e.Score)) })
		}
	case kv.TypeList:
		var l List
		if err = l.Open(nil, nil, e, true); err == nil {
			err = l.Each(0, false, func(_ Place, value []byte) bool { return add(nil, value) })
		}
	}
	if err != nil && !errors.Is(err, kv.ErrInconsistent) {
		return nil
	}
	return list
}

// Commands are what a client would send to bring an effect about. Where an element of a list stands is not told: it is added behind the others.
func Commands(e layout.Effect) [][]string {
	key := string(e.Key)
	switch {
	case e.Row == layout.RowKey && e.Op == layout.OpDelete:
		return [][]string{{"DEL", key}}
	case e.Row == layout.RowKey && e.Op == layout.OpSet && e.Type == kv.TypeString:
		cmd := []string{"SET", key, string(e.Value)}
		if e.ExpireAt != 0 {
			cmd = append(cmd, "PXAT", strconv.FormatInt(e.ExpireAt, 10))
		}
		return [][]string{cmd}
	case e.Row == layout.RowKey && e.Op == layout.OpSet:
		var list [][]string
		if elements := Elements(e.Type, e.Value); len(elements) > 0 {
			list = append(append(list, []string{"DEL", key}, addition(key, elements...)), fieldExpiries(key, elements...)...)
		}
		if e.ExpireAt != 0 {
			list = append(list, []string{"PEXPIREAT", key, strconv.FormatInt(e.ExpireAt, 10)})
		}
		return list
	case e.Row == layout.RowCollection && e.Key != nil:
		element, ok := ElementOf(e.Name, e.Value)
		if ok && e.Op == layout.OpSet {
			return append([][]string{addition(key, element)}, fieldExpiries(key, element)...)
		}
		if remove := map[kv.Type]string{kv.TypeHash: "HDEL", kv.TypeSet: "SREM", kv.TypeZSet: "ZREM", kv.TypeStream: "XDEL"}[element.Type]; ok && remove != "" {
			return [][]string{{remove, key, string(element.Name)}}
		}
	}
	return nil
}

// addition is the command that adds elements, of one type.
func addition(key string, elements ...Element) []string {
	cmd := []string{map[kv.Type]string{kv.TypeHash: "HSET", kv.TypeSet: "SADD", kv.TypeZSet: "ZADD", kv.TypeList: "RPUSH", kv.TypeStream: "XADD"}[elements[0].Type], key}
	for _, e := range elements {
		switch e.Type {
		case kv.TypeHash:
			cmd = append(cmd, string(e.Name), string(e.Value))
		case kv.TypeSet:
			cmd = append(cmd, string(e.Name))
		case kv.TypeZSet:
			cmd = append(cmd, string(e.Value), string(e.Name))
		case kv.TypeList:
			cmd = append(cmd, string(e.Value))
		case kv.TypeStream:
			cmd = append(cmd, string(e.Name))
			for _, t := range e.texts {
				cmd = append(cmd, string(t))
			}
		}
	}
	return cmd
}

// Count is how many elements a collection has, by its meta row.
func Count(body []byte) int {
	var h head
	e := kv.Entry{Value: body}
	if len(body) > 0 && body[0]&layout.FlagRows != 0 {
		e.Rows, _, _ = layout.SplitID(body[1:])
	}
	if len(body) == 0 || h.open(nil, 0, nil, e, true) != nil {
		return 0
	}
	return h.n
}
