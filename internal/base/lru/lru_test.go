package lru

import "testing"

func TestOrderAndCost(t *testing.T) {
	var m Map[string, int]
	expect := func(want string) {
		t.Helper()
		got := ""
		for key := range m.All() {
			got += key
		}
		if got != want || m.Len() != len(want) {
			t.Fatalf("order %q of %d entries, want %q", got, m.Len(), want)
		}
	}
	m.Put("a", 1, 10)
	m.Put("b", 2, 10)
	m.PutOldest("c", 3, 10)
	m.Put("b", 4, 5)
	if v, ok := m.Peek("c"); v != 3 || !ok {
		t.Fatal(v, ok)
	}
	expect("cab")
	if v, ok := m.Get("c"); v != 3 || !ok {
		t.Fatal(v, ok)
	}
	m.Trim(25)
	expect("abc")
	if key, v, ok := m.Evict(24); key != "a" || v != 1 || !ok {
		t.Fatal(key, v, ok)
	}
	m.Trim(0)
	expect("c")
	m.Delete("c")
	m.Trim(0)
	expect("")
}
