package lua

import "strings"

func baseLoadString(t *Thread) int {
	text := t.CheckString(1)
	return t.load(t.optString(2, text), func() string { return text })
}

// baseLoad compiles the pieces that a function returns. As in Lua 5.2, it also accepts a string.
func baseLoad(t *Thread) int {
	if t.Arg(1).isString() {
		return baseLoadString(t)
	}
	reader := t.checkFunction(1)
	return t.load(t.optString(2, "=(load)"), func() string {
		b := t.NewBuffer(0)
		for v := t.Call(reader); !v.IsNil() && !v.rawEqual(String("")); v = t.Call(reader) {
			if !v.isStringOrNumber() {
				panic(t.Errorf("reader function must return a string"))
			}
			b.addText(v)
		}
		text, _ := b.Value().AsString()
		return text
	})
}

// load pushes a function, or nil and an error.
func (t *Thread) load(name string, read func() string) int {
	raised := t.try(len(t.stack), func() {
		text := read()
		if len(text) > maxLoadBytes {
			panic(t.runtimeError("chunk has more than %d bytes", maxLoadBytes))
		}
		t.ChargeBytes(len(text))
		t.Push(parse(t, text, sourceName(name)).Value())
	})
	if raised != nil {
		return t.Return(Nil(), raised.Value)
	}
	return 1
}

// sourceName shortens the name of a chunk for error messages.
func sourceName(name string) string {
	const maxLen = 43
	short := name[:min(len(name), maxLen)]
	if strings.HasPrefix(short, "=") || strings.HasPrefix(short, "@") {
		return short[1:]
	}
	if end := strings.IndexAny(short, "\r\n"); end >= 0 {
		short = short[:end]
	}
	if len(short) < len(name) {
		short += "..."
	}
	return `[string "` + short + `"]`
}
