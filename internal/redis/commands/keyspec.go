package commands

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"repld/internal/redis/resp"
)

// keySpec says where keys stand among a command's arguments and what is done with them. It is written as flags, and where they are not what Command.Keys says, '@' and a place:
//
//	RO access               at Keys
//	OW update @1            argument 1
//	RO access @2:-1         from argument 2 to the last one
//	RO access @2#           argument 2 says how many follow
//	RO access @STREAMS:2    behind that word, the first half of what follows
//	RO access @STREAMS:2:4  the same, and the word is argument 4 or a later one
//	OW update @STORE:0:6    behind that word, if it is there
//	RO access @?            patterns of keys, which name none
//	OW update @?            behind the option STORE of SORT
type keySpec struct {
	Access
	notKey     bool   // the arguments name something else
	index      int    // of the first key, or of their number
	last, step int    // of a range: 0 is index itself, negative ones count from the end
	counted    bool   // index holds the number of keys
	keyword    string // the keys stand behind it
	limit      int
	unknown    bool
}

// Access is what a command does with a key.
type Access struct {
	flags       []string // COMMAND's words for it
	Read, Write bool     // the value is read, changed; neither, as EXISTS does
}

// AccessOf takes flags as Command.Specs has them.
func AccessOf(flags string) Access {
	a := Access{flags: strings.Fields(flags)}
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
		flags, place, own := strings.Cut(text, "@")
		s := keySpec{Access: AccessOf(flags), index: c.Keys.First + i, step: max(c.Keys.Step, 1)}
		if c.Keys.Last < 0 {
			s.last = c.Keys.Last
		}
		s.notKey = slices.Contains(s.flags, "not_key")
		if own {
			s.last, s.step = 0, 1
			s.at(place)
		}
		list = append(list, s)
	}
	return list
}

func (s *keySpec) at(place string) {
	if place == "?" {
		s.unknown = true
		return
	}
	first, rest, _ := strings.Cut(place, ":")
	if n, ok := strings.CutSuffix(first, "#"); ok {
		first, s.counted = n, true
	}
	if n, err := strconv.Atoi(first); err == nil {
		s.index = n
		s.last, _ = strconv.Atoi(rest) // nothing is 0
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

// EachKey calls fn with the place of each key in args, and what is done with it, until it returns false. ok is false when args are not what the command takes.
func (c *Command) EachKey(args [][]byte, fn func(i int, a Access) bool) (ok bool) {
	for i := range c.specs {
		s := &c.specs[i]
		if s.notKey {
			continue
		}
		first, last, ok := s.find(args)
		if !ok {
			return false
		}
		access := s.Access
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

func (s *keySpec) find(args [][]byte) (first, last int, ok bool) {
	first = s.index
	switch {
	case s.unknown && s.Write:
		if first = sortTarget(args); first > 0 {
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
		return first + 1, first + int(n), ok && n >= 0 && n < int64(len(args)-first)
	case s.last < 0:
		return first, len(args) + s.last, true
	}
	return first, first + s.last, first+s.last < len(args)
}

// afterKeyword returns the index of the argument after the keyword, or len(args). It reads options
// as the commands do: the name of a key, group or consumer is no keyword, and the last STORE counts.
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

// describe answers the specification as COMMAND does.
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
		pairs(w, "keyword", s.keyword, "startfrom", s.index)
	default:
		w.BulkString("index")
		pairs(w, "index", s.index)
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
		pairs(w, "keynumidx", 0, "firstkey", 1, "keystep", 1)
	default:
		w.BulkString("range")
		pairs(w, "lastkey", s.last, "keystep", s.step, "limit", s.limit)
	}
}

// pairs writes the map behind "spec".
func pairs(w *resp.Writer, list ...any) {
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
