package backend

import (
	"strconv"
	"strings"
	"testing"

	"repld/internal/kv"
)

// Waiters are tried in arrival order across kinds, and each kind only until one gets nothing.
func TestServeReadySkipsExhaustedKinds(t *testing.T) {
	var table WaitTable
	var tried []string
	available := map[string]int{"a": 2, "b": 1}
	add := func(name string, ended bool) *Waiter {
		kind := name[:1]
		w := &Waiter{Kind: func(int) string { return kind }}
		w.Try = func(Sequence, string) Attempt {
			if tried = append(tried, name); ended {
				return NotTried
			}
			if available[kind] == 0 {
				return FoundNothing
			}
			available[kind]--
			table.Touch(0, []byte("k"), kv.TouchedKey) // as its record does
			return Served
		}
		table.Add(w, 0, [][]byte{[]byte("k"), []byte("other")})
		return w
	}
	add("a0", true)
	for _, name := range strings.Fields("b1 a1 c1 a2 b2 a3 c2 b3 a4") {
		if w := add(name, false); name == "b2" {
			table.Remove(w)
		}
	}
	table.Touch(0, []byte("k"), kv.TouchedKey)
	served := 0
	table.ServeReady(nil, func(*Waiter) { served++ })
	if got, want := strings.Join(tried, " "), "a0 b1 a1 c1 a2 a3 b3 "+"a0 c1 a3 b3"; got != want || served != 3 {
		t.Errorf("tried %s and served %d, want %s", got, served, want)
	}
	left := table.Clear()
	if len(left) != 6 || table.Count() != 0 || table.Remove(left[0]) {
		t.Errorf("%d waiters were left", len(left))
	}
}

func TestWaitTableForgetsKeys(t *testing.T) {
	var table WaitTable
	waiters := []*Waiter{{Kind: strconv.Itoa}, {Kind: func(int) string { return "1" }}, {}}
	for _, w := range waiters {
		table.Add(w, 0, [][]byte{[]byte("k"), []byte("k")})
	}
	for _, w := range waiters {
		table.Remove(w)
	}
	if len(table.keys)+len(table.queues)+table.Count() != 0 {
		t.Errorf("%+v", table)
	}
}
