package lua

import "strings"

func stringLibrary(t *Thread) *Table {
	return t.NewLibrary(map[string]Native{
		"byte":    stringByte,
		"char":    stringChar,
		"dump":    stringDump,
		"find":    stringFind,
		"format":  stringFormat,
		"gfind":   stringGmatch,
		"gmatch":  stringGmatch,
		"gsub":    stringGsub,
		"len":     func(t *Thread) int { return t.Return(Int(len(t.CheckString(1)))) },
		"lower":   mapBytes(func(s string, i int) byte { return toLower(s[i]) }),
		"match":   stringMatch,
		"rep":     stringRep,
		"reverse": mapBytes(func(s string, i int) byte { return s[len(s)-1-i] }),
		"sub":     stringSub,
		"upper":   mapBytes(func(s string, i int) byte { return toUpper(s[i]) }),
	})
}

// checkPosition returns argument i as a position in s, from 0 to len(s)+1. A negative argument
// counts from the end.
func (t *Thread) checkPosition(i int, s string) int {
	position, end := ToInt64(t.CheckNumber(i)), int64(len(s))+1
	if position < 0 {
		position += end
	}
	return int(min(max(position, 0), end))
}

func (t *Thread) optPosition(i int, s string, fallback int) int {
	if t.Arg(i).IsNil() {
		return fallback
	}
	return t.checkPosition(i, s)
}

// substring returns the bytes of s at the positions first to last.
func substring(s string, first, last int) string {
	first, last = max(first, 1), min(last, len(s))
	if first > last {
		return ""
	}
	return s[first-1 : last]
}

// substringValue returns a part of whole as a value. It copies a small part of a large string,
// which would otherwise keep all of that alive.
func (t *Thread) substringValue(part, whole string) Value {
	if len(whole) > 256 && len(part) < len(whole)/4 {
		return t.concat(String(part))
	}
	return String(part)
}

func stringSub(t *Thread) int {
	s := t.CheckString(1)
	return t.Return(t.substringValue(substring(s, t.checkPosition(2, s), t.optPosition(3, s, len(s))), s))
}

func stringByte(t *Thread) int {
	s := t.CheckString(1)
	first := t.optPosition(2, s, 1)
	s = substring(s, first, t.optPosition(3, s, first))
	if len(s) > maxResults {
		panic(t.Errorf("stack overflow (string slice too long)"))
	}
	for i := range len(s) {
		t.Push(Int(int(s[i])))
	}
	return len(s)
}

func stringChar(t *Thread) int {
	b := t.NewBuffer(t.NumArgs())
	for i := 1; i <= t.NumArgs(); i++ {
		code := t.CheckInt(i)
		if code < 0 || code > 0xff {
			panic(t.ArgError(i, "invalid value"))
		}
		b.AddBytes(byte(code))
	}
	return t.Return(b.Value())
}

// stringDump returns only the signature of a binary chunk. Redis cannot load binary chunks either.
func stringDump(t *Thread) int {
	t.checkFunction(1)
	return t.Return(String("\x1bLua"))
}

// mapBytes returns a function that makes a string as long as its argument.
func mapBytes(byteAt func(s string, i int) byte) Native {
	return func(t *Thread) int {
		s := t.CheckString(1)
		t.ChargeBytes(len(s))
		result := make([]byte, len(s))
		for i := range result {
			t.ChargeSteps(1)
			result[i] = byteAt(s, i)
		}
		return t.Return(ownedString(result))
	}
}

func stringRep(t *Thread) int {
	s, n := t.CheckString(1), t.CheckInt(2)
	if s == "" || n <= 0 {
		return t.Return(String(""))
	}
	size := n * len(s)
	b := t.NewBuffer(size)
	piece := strings.Repeat(s, min(n, 1+1024/len(s)))
	for b.Len() < size {
		b.Add(piece[:min(len(piece), size-b.Len())])
	}
	return t.Return(b.Value())
}
