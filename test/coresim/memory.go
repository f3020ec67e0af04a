package coresim

import (
	"bytes"
	"reflect"
	"unsafe"
)

// memory is a copy of everything that some pointers lead to. It is put back in place, as a hypervisor does it: so the steps that waited then, which are closures, find what they knew,
// and the production machines need no method that copies them.
type memory struct {
	seen map[any]bool // pointers and maps
	undo []func()
}

func remember(roots ...any) *memory {
	m := &memory{seen: map[any]bool{}}
	for _, r := range roots {
		m.walk(reflect.ValueOf(r))
	}
	return m
}

func (m *memory) restore() {
	for _, fn := range m.undo {
		fn()
	}
}

func (m *memory) walk(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		switch p := v.Interface(); p.(type) {
		case *Sim, *node, *stream, *frame: // the world around the machine, and what never changes
		default:
			if !v.IsNil() && !m.seen[p] {
				m.seen[p] = true
				m.keep(v.Elem())
			}
		}
	case reflect.Interface:
		m.walk(v.Elem())
	case reflect.Struct:
		v = duplicate(v)
		for i := range v.NumField() {
			f := v.Field(i)
			m.walk(reflect.NewAt(f.Type(), f.Addr().UnsafePointer()).Elem()) // unexported ones, too
		}
	case reflect.Slice:
		if v.Len() > 0 {
			m.keep(reflect.NewAt(reflect.ArrayOf(v.Len(), v.Type().Elem()), v.UnsafePointer()).Elem())
		}
	case reflect.Array:
		for i := range v.Len() {
			m.walk(v.Index(i))
		}
	case reflect.Map:
		if !v.IsNil() && !m.seen[v.UnsafePointer()] {
			m.seen[v.UnsafePointer()] = true
			m.keepMap(v)
		}
	}
}

// keep saves a variable. One that is unchanged is not written: all simulations of a process share some.
func (m *memory) keep(v reflect.Value) {
	was := duplicate(v)
	m.undo = append(m.undo, func() {
		if !bytes.Equal(raw(v), raw(was)) {
			v.Set(was)
		}
	})
	m.walk(was)
}

func (m *memory) keepMap(v reflect.Value) {
	m.undo = append(m.undo, v.Clear)
	for key, value := range v.Seq2() {
		m.undo = append(m.undo, func() { v.SetMapIndex(key, value) })
		m.walk(value)
	}
}

func duplicate(v reflect.Value) reflect.Value {
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	return c
}

func raw(v reflect.Value) []byte {
	return unsafe.Slice((*byte)(v.Addr().UnsafePointer()), v.Type().Size())
}
