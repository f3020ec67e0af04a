package failover

import (
	"strings"
	"testing"
	"time"
)

// Membership settings are accepted from any node, but only data nodes can verify a data role, even
// when it is relayed (R16).
// Security: SEC4.
func TestUnverifiedRoles(t *testing.T) {
	file := Roster{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "w", Witness: true}}
	first := new(Members).Begin(1, "a", file.Names(), true, time.Second).Without("c")
	enroll := func(name string) *Members {
		m, err := first.Enroll(file, Peer{Name: name}, "")
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	knows := func(what string, m *Members, want string) {
		t.Helper()
		if got := strings.Join(m.KnownData(file), ""); got != want {
			t.Errorf("%s: data nodes are %s, want %s", what, got, want)
		}
	}
	for name, told := range map[string]*Members{"w": enroll("w"), "d": enroll("d"), "c": first.Join("c", "")} {
		b := first.MergeFrom(told, "w", "b", file)
		if told.Newer(b) || b.MayCount(name) {
			t.Errorf("%s: b has %+v", name, b)
		}
		knows(name+" by the witness", b, "ab")
		knows(name+" by itself", b.MergeFrom(told, name, "b", file), "ab")
		knows(name+" at second hand", first.MergeFrom(b, "b", "a", file), "ab")
		knows(name+" by older terms", b.MergeFrom(new(Members), "a", "b", file), "ab")
		knows(name+" by other terms of that number", b.MergeFrom(enroll("e"), "a", "b", file), "ab")
		knows(name+" by a data node", first.MergeFrom(told, "a", "b", file), "ab"+name)
		knows(name+" by a data node, later", b.MergeFrom(told, "a", "b", file), "ab"+name)
		knows(name+" by a person", b.Vouch(name), "ab"+name)
		if b.MergeFrom(told, "w", "b", file) != b {
			t.Errorf("%s: each heartbeat is written to disk", name)
		}
	}
}
