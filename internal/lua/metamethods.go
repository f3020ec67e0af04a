package lua

func (t *Thread) metatable(v Value) *Table {
	if tab, ok := v.AsTable(); ok {
		return tab.Meta
	}
	if v.isString() {
		return t.stringMeta
	}
	return nil
}

// metamethod returns the handler of v for an event, or nil.
func (t *Thread) metamethod(v Value, event string) Value {
	if meta := t.metatable(v); meta != nil {
		return meta.Field(event)
	}
	return Nil()
}

// eitherMetamethod returns the handler of a, or else that of b.
func (t *Thread) eitherMetamethod(a, b Value, event string) Value {
	if handler := t.metamethod(a, event); !handler.IsNil() {
		return handler
	}
	return t.metamethod(b, event)
}

// commonMetamethod returns the handler that a and b share, or nil.
func (t *Thread) commonMetamethod(a, b Value, event string) Value {
	handler := t.metamethod(a, event)
	if t.rawEqual(handler, t.metamethod(b, event)) {
		return handler
	}
	return Nil()
}

// index returns object[key]. from is the expression that gave the object, or nil.
func (t *Thread) index(object, key Value, from expr) Value {
	for range maxMetaChain {
		tab, isTable := object.AsTable()
		if isTable {
			t.chargeString(key)
			if v := tab.get(key); !v.IsNil() || tab.Meta == nil {
				return v
			}
		}
		handler := t.metamethod(object, "__index")
		switch {
		case handler.IsNil() && isTable:
			return Nil()
		case handler.IsNil():
			panic(t.operandError("index", object, originOf(from)))
		case handler.Type() == TypeFunction:
			return t.Call(handler, object, key)
		}
		t.ChargeSteps(1)
		object, from = handler, nil
	}
	panic(t.runtimeError("loop in gettable"))
}

// setIndex assigns object[key]. from is the expression that gave the object, or nil.
func (t *Thread) setIndex(object, key, v Value, from expr) {
	for range maxMetaChain {
		tab, ok := object.AsTable()
		if !ok {
			panic(t.operandError("index", object, originOf(from)))
		}
		handler := t.metamethod(object, "__newindex")
		if handler.IsNil() || !tab.get(key).IsNil() {
			t.RawSet(tab, key, v)
			return
		}
		t.chargeString(key)
		t.checkAssignment(tab, key)
		if handler.Type() == TypeFunction {
			t.Call(handler, object, key, v)
			return
		}
		t.ChargeSteps(1)
		object, from = handler, nil
	}
	panic(t.runtimeError("loop in settable"))
}

func (t *Thread) rawEqual(a, b Value) bool {
	t.chargeString(a)
	return a.rawEqual(b)
}

func (t *Thread) equal(a, b Value) bool {
	if t.rawEqual(a, b) {
		return true
	}
	if tab, ok := a.AsTable(); !ok || tab.Meta == nil {
		return false
	}
	handler := t.commonMetamethod(a, b, "__eq")
	return !handler.IsNil() && t.Call(handler, a, b).Truthy()
}

func (t *Thread) less(a, b Value) bool {
	if a.isNumber() && b.isNumber() {
		return a.n < b.n
	}
	if x, ok := a.AsString(); ok {
		if y, ok := b.AsString(); ok {
			t.chargeString(a)
			return x < y
		}
	}
	handler := t.commonMetamethod(a, b, "__lt")
	if handler.IsNil() {
		panic(t.orderError(a, b))
	}
	return t.Call(handler, a, b).Truthy()
}

func (t *Thread) lessOrEqual(a, b Value) bool {
	if a.isNumber() && b.isNumber() {
		return a.n <= b.n
	}
	if a.Type() != b.Type() {
		panic(t.orderError(a, b))
	}
	if handler := t.commonMetamethod(a, b, "__le"); !handler.IsNil() {
		return t.Call(handler, a, b).Truthy()
	}
	return !t.less(b, a)
}

func (t *Thread) orderError(a, b Value) *Error {
	if a.Type() == b.Type() {
		return t.runtimeError("attempt to compare two %s values", a.Type())
	}
	return t.runtimeError("attempt to compare %s with %s", a.Type(), b.Type())
}
