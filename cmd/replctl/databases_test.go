package main

import (
	"strings"
	"testing"

	"repld/internal/kv"
)

// The log output shows each key's database, and operations on whole databases.
func TestLogNamesDatabases(t *testing.T) {
	g := newGroup(t)
	in := func(db int, do func(*kv.Txn) error) func(*kv.Txn) error {
		return func(t *kv.Txn) error { t.SelectDB(db); return do(t) }
	}
	g.write(1, set("k", "0"), in(3, set("k", "3")), func(t *kv.Txn) error { return t.SwapDB(3, 4) }, in(4, del("k")), in(4, set("l", "4")), func(t *kv.Txn) error { return t.Clear() })
	g.close()
	out, errOut, code := replctl(t, "log", "dump", g.dir)
	at := 0
	for _, want := range []string{`set "k" "0"`, `database 3: set "k" "3"`, "swap: databases 3 and 4", `database 4: del "k"`, `database 4: set "l" "4"`, "clear: all keys\n"} {
		i := strings.Index(out[at:], "  "+want)
		if i < 0 {
			t.Fatalf("no %q: exit %d\n%s%s", want, code, out, errOut)
		}
		at += i
	}
	if out, _, code := replctl(t, "verify", g.dir); code != exitOK {
		t.Errorf("verify: exit %d\n%s", code, out)
	}
}
