package collection

import (
	"bytes"
	"errors"
	"slices"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
)

// ErrListInterior means that a record changes a large list elsewhere than at one of its ends. The
// record has the positions of the elements, but commands need their indexes.
var ErrListInterior = errors.New("the log does not give the indexes of the changed list elements")

// ErrRangeRemoved means that a record removes many elements of a list or sorted set, and does not
// say which.
var ErrRangeRemoved = errors.New("the log does not list the elements of a large removed range")

// ErrUnnamedMember means that a record has an [Element] that is Unnamed.
var ErrUnnamedMember = errors.New("the log does not name a removed long member")

// SendRecordChange sends the commands for one record's change to a collection, without reading any
// state. The receiver must hold the key's previous value, unless the record contains the full
// value. The caller handles consumer groups and the key's TTL.
func (p *Patch) SendRecordChange(k *keychange.Key) error {
	p.key = []byte(k.Key)
	defer p.flush()
	whole := k.HasFullValue()
	switch {
	case k.Entry.Type == kv.TypeStream:
		return p.patchStreamFromRecord(k)
	case k.RangeRemoved:
		return ErrRangeRemoved
	case whole:
		p.send("DEL")
		for _, e := range DecodePackedElements(k.Entry.Type, k.Entry.Value) {
			p.sendElement(e)
		}
	case slices.ContainsFunc(k.Elements, isUnnamed):
		return ErrUnnamedMember
	case k.Entry.Type == kv.TypeList:
		return p.patchListFromRecord(k)
	}
	written, removed := splitEffects(k.Elements)
	for _, row := range written {
		e, _ := DecodeElement(row.Name, row.Value)
		p.sendElement(e)
	}
	if !whole {
		command := map[kv.Type]string{kv.TypeHash: "HDEL", kv.TypeSet: "SREM", kv.TypeZSet: "ZREM"}[k.Entry.Type]
		for _, row := range removed {
			e, _ := DecodeElement(row.Name, row.Value)
			p.sendBatched(command, e.Name)
		}
	}
	return nil
}

func isUnnamed(row layout.Effect) bool {
	e, _ := DecodeElement(row.Name, row.Value)
	return e.Unnamed
}

func splitEffects(rows []layout.Effect) (written, removed []layout.Effect) {
	for _, row := range rows {
		if row.Op == layout.OpSet {
			written = append(written, row)
		} else {
			removed = append(removed, row)
		}
	}
	return written, removed
}

// patchListFromRecord handles changes at one end of a list without gaps: it trims the list to the
// elements that the record leaves alone, and pushes the others.
func (p *Patch) patchListFromRecord(k *keychange.Key) error {
	if len(k.Elements) == 0 {
		return nil
	}
	var l List
	if err := l.Open(nil, p.key, k.Entry, k.Meta); err != nil {
		return err
	}
	written, _ := splitEffects(k.Elements)
	kept, push := l.n-len(written), "RPUSH"
	switch lowest, highest := k.Elements[0].Name, k.Elements[len(k.Elements)-1].Name; {
	case !k.Meta || !l.hasDensePositions():
		return ErrListInterior
	case bytes.Compare(lowest, l.rowName(l.last-uint64(len(written)))) > 0:
		p.send("LTRIM", formatInt(0), formatInt(kept-1))
	case bytes.Compare(highest, l.rowName(l.first+uint64(len(written)))) < 0:
		p.send("LTRIM", formatInt(-kept), formatInt(-1))
		slices.Reverse(written)
		push = "LPUSH"
	default:
		return ErrListInterior
	}
	for _, row := range written {
		p.sendBatched(push, row.Value)
	}
	return nil
}

func (p *Patch) patchStreamFromRecord(k *keychange.Key) error {
	var s Stream
	if err := s.Open(nil, p.key, k.Entry, k.Meta); err != nil || !k.Meta {
		return err
	}
	if k.Assigned {
		p.send("DEL")
		if s.n == 0 { // Redis has no command that just creates an empty stream
			p.send("XADD", []byte("MAXLEN"), formatInt(0), []byte("0-1"), nil, nil)
		}
	}
	var gone []StreamID
	for _, row := range k.Elements {
		if e, _ := DecodeElement(row.Name, row.Value); row.Op == layout.OpSet {
			p.send("XADD", append([][]byte{e.Name}, e.texts...)...)
		} else {
			gone = append(gone, streamIDOf(row.Name[1:]))
		}
	}
	if k.RangeRemoved {
		gone = append(gone, beforeFirst)
	}
	p.dropEntries(&s, gone)
	p.sendXSetID(&s)
	return nil
}
