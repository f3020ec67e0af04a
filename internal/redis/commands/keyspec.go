package commands

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"strings"

	"repld/internal/redis/resp"
)

// keySpec describes which arguments of a command are keys and how they are accessed. Its text form
// is a list of flags, followed by '@' and a position if that differs from Command.Keys:
//
//	RO access               the positions in Command.Keys
//	OW update @1            argument 1
//	RO access @2:-1         from argument 2 to the last argument
//	RO access @2#           argument 2 is the number of keys that follow
//	OW update @1#2          argument 1 is the number of keys, which are 2 arguments apart
//	RO access @STREAMS:2    the first half of the arguments after the keyword
//	RO access @STREAMS:2:4  the same, with the keyword at argument 4 or later
//	OW update @STORE:0:6    the argument after the keyword, if present
//	RO access @?            key patterns, which name no specific key
//	OW update @?            the argument after the STORE option of SORT
type keySpec struct {
	KeyAccess
	notKey     bool   // the arguments are not keys
	index      int    // index of the first key or of the key count
	last, step int    // last is relative to index, or to the end if negative
	counted    bool   // the argument at index is the number of keys
	keyword    string // the keys follow this keyword
	limit      int
	unknown    bool
}

// KeyAccess describes how a command uses a key.
type KeyAccess struct {
	flags       []string // the flags as COMMAND reports them
	Read, Write bool     // whether the value is read or changed; EXISTS does neither
}

// AccessOf parses flags in the format of Command.Specs.
func AccessOf(flags string) KeyAccess {
	a := KeyAccess{flags: strings.Fields(flags)}
	for _, word := range a.flags {
		a.Read = a.Read || word == "access"
		a.Write = a.Write || word == "insert" || word == "update" || word == "delete"
	}
	return a
}

func parseSpecs(c *Command) []keySpec {
	if c.Specs == "" {
		return nil
	}
	var list []keySpec
	for i, text := range strings.Split(c.Specs, "|") {
		flags, pos, explicit := strings.Cut(text, "@")
		s := keySpec{KeyAccess: AccessOf(flags), index: c.Keys.First + i, step: max(c.Keys.Step, 1)}
		if c.Keys.Last < 0 {
			s.last = c.Keys.Last
		}
		s.notKey = slices.Contains(s.flags, "not_key")
		if explicit {
			s.last, s.step = 0, 1
			s.parsePosition(pos)
		}
		list = append(list, s)
	}
	return list
}

func (s *keySpec) parsePosition(pos string) {
	if pos == "?" {
		s.unknown = true
		return
	}
	first, rest, _ := strings.Cut(pos, ":")
	if n, step, ok := strings.Cut(first, "#"); ok {
		first, s.counted = n, true
		s.step, _ = strconv.Atoi(cmp.Or(step, "1"))
	}
	if n, err := strconv.Atoi(first); err == nil {
		s.index = n
		s.last, _ = strconv.Atoi(rest) // an empty string yields 0
		return
	}
	s.keyword, s.index, s.last = first, 1, -1
	limit, from, later := strings.Cut(rest, ":")
	s.limit, _ = strconv.Atoi(limit)
	if later {
		s.index, _ = strconv.Atoi(from)
	}
	if s.limit == 0 {
		s.last = 0
	}
}

// EachKey calls fn with the index and access mode of each key in args, until fn returns false. ok
// is false if args are invalid for the command.
func (c *Command) EachKey(args [][]byte, fn func(i int, a KeyAccess) bool) (ok bool) {
	for i := range c.specs {
		s := &c.specs[i]
		if s.notKey {
			continue
		}
		first, last, ok := s.findKeyRange(args)
		if !ok {
			return false
		}
		access := s.KeyAccess
		if c.Access != nil {
			access = c.Access(args)
		}
		for at := first; at <= last; at += s.step {
			if !fn(at, access) {
				return true
			}
		}
	}
	return true
}

func (s *keySpec) findKeyRange(args [][]byte) (first, last int, ok bool) {
	first = s.index
	switch {
	case s.unknown && s.Write:
		if first = sortStoreKeyIndex(args); first > 0 {
			return first, first, true
		}
		return 1, 0, true
	case s.unknown:
		return 1, 0, true
	case s.keyword != "":
		first = s.afterKeyword(args)
		switch {
		case first >= len(args):
			return 1, 0, true
		case s.last == 0:
			return first, first, true
		}
		return first, first + (len(args)-first)/max(s.limit, 1) - 1, true
	case first == len(args) && s.last < 0: // an empty list of keys, as in PFMERGE without sources
		return 1, 0, true
	case first >= len(args):
		return 0, 0, false
	case s.counted:
		n, ok := resp.ParseInt(args[first])
		return first + 1, first + int(n)*s.step, ok && n >= 0 && n <= int64((len(args)-first-1)/s.step)
	case s.last < 0:
		return first, len(args) + s.last, true
	}
	return first, first + s.last, first+s.last < len(args)
}

// afterKeyword returns the index of the argument after the keyword, or len(args). It parses options
// as the commands do: the name of a key, group or consumer is never a keyword, and the last STORE
// wins.
func (s *keySpec) afterKeyword(args [][]byte) int {
	if s.keyword == "STREAMS" {
		for i := 1; i < len(args); i++ {
			switch {
			case EqualFold(args[i], "streams"):
				return i + 1
			case EqualFold(args[i], "group"):
				i += 2
			}
		}
		return len(args)
	}
	at := len(args)
	for i := s.index; i+1 < len(args); i++ {
		if bytes.EqualFold(args[i], []byte(s.keyword)) {
			at = i + 1
		}
		if EqualFold(args[i], "store") || EqualFold(args[i], "storedist") {
			i++
		}
	}
	return at
}

// describe writes the specification in the format of the COMMAND reply.
func (s *keySpec) describe(w *resp.Writer) {
	w.Map(3)
	w.BulkString("flags")
	w.Set(len(s.flags))
	for _, f := range s.flags {
		w.Simple(f)
	}
	w.BulkString("begin_search")
	w.Map(2)
	w.BulkString("type")
	switch {
	case s.unknown:
		w.BulkString("unknown")
		w.BulkString("spec")
		w.Map(0)
	case s.keyword != "":
		w.BulkString("keyword")
		writeSpecMap(w, "keyword", s.keyword, "startfrom", s.index)
	default:
		w.BulkString("index")
		writeSpecMap(w, "index", s.index)
	}
	w.BulkString("find_keys")
	w.Map(2)
	w.BulkString("type")
	switch {
	case s.unknown:
		w.BulkString("unknown")
		w.BulkString("spec")
		w.Map(0)
	case s.counted:
		w.BulkString("keynum")
		writeSpecMap(w, "keynumidx", 0, "firstkey", 1, "keystep", s.step)
	default:
		w.BulkString("range")
		writeSpecMap(w, "lastkey", s.last, "keystep", s.step, "limit", s.limit)
	}
}

// writeSpecMap writes the "spec" key, followed by a map of the alternating keys and values in list.
func writeSpecMap(w *resp.Writer, list ...any) {
	w.BulkString("spec")
	w.Map(len(list) / 2)
	for _, x := range list {
		switch x := x.(type) {
		case string:
			w.BulkString(x)
		case int:
			w.Int(int64(x))
		}
	}
}
