package coresim

import (
	"bytes"
	"reflect"
	"unsafe"
)

// memorySnapshot is a copy of everything reachable from a set of pointers. It is restored in place,
// as a hypervisor would do it. Pending steps, which are closures, therefore see their old state,
// and the production state machines need no copy methods.
type memorySnapshot struct {
	seen map[any]bool // pointers and maps
	undo []func()
}

func snapshotMemory(roots ...any) *memorySnapshot {
	m := &memorySnapshot{seen: map[any]bool{}}
	for _, r := range roots {
		m.walk(reflect.ValueOf(r))
	}
	return m
}

func (m *memorySnapshot) restore() {
	for _, fn := range m.undo {
		fn()
	}
}

func (m *memorySnapshot) walk(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		switch p := v.Interface(); p.(type) {
		case *Sim, *node, *stream, *frame: // outside the machine, or immutable
		default:
			if !v.IsNil() && !m.seen[p] {
				m.seen[p] = true
				m.save(v.Elem())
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
			m.save(reflect.NewAt(reflect.ArrayOf(v.Len(), v.Type().Elem()), v.UnsafePointer()).Elem())
		}
	case reflect.Array:
		for i := range v.Len() {
			m.walk(v.Index(i))
		}
	case reflect.Map:
		if !v.IsNil() && !m.seen[v.UnsafePointer()] {
			m.seen[v.UnsafePointer()] = true
			m.saveMap(v)
		}
	}
}

// save records a variable. Restoring skips unchanged variables, because some are shared by all
// simulations in the process.
func (m *memorySnapshot) save(v reflect.Value) {
	was := duplicate(v)
	m.undo = append(m.undo, func() {
		if !bytes.Equal(raw(v), raw(was)) {
			v.Set(was)
		}
	})
	m.walk(was)
}

func (m *memorySnapshot) saveMap(v reflect.Value) {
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
