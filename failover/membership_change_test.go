package failover

import (
	"slices"
	"testing"

	"repld/wal"
)

// R16: a node is removed and rejoins. Each step waits until the previous one has reached a majority
// of every voter set and k members of each sync set.
func TestLeaveAndJoin(t *testing.T) {
	knows := map[string]bool{}
	sets := []wal.SyncSet{{Version: 1, Members: []string{"b", "c"}, K: 1}}
	token := []string{"a", "b", "c"}
	filled := false
	s := func() Propagation {
		return Propagation{Sets: sets, Token: token, Knows: func(n string) bool { return knows[n] }, Filled: func(string) bool { return filled }, Apart: func(string) bool { return false }}
	}
	m := new(Members).Begin(1, "a", []string{"a", "b", "c"}, true, 1)
	waits := func(what string) {
		t.Helper()
		if next, why := m.Advance(s()); next != nil || why == "" {
			t.Fatalf("it does not wait until %s: %+v", what, next)
		}
	}
	goes := func() {
		t.Helper()
		next, why := m.Advance(s())
		if next == nil || !next.Newer(m) {
			t.Fatalf("it waits: %s", why)
		}
		m = next
		knows = map[string]bool{} // no node has the new record yet
		waits("others know it")
		knows["b"] = true
	}

	m = m.Leave("c", "")
	waits("others know it")
	knows["b"] = true
	waits("no write counts on its copy")
	sets = []wal.SyncSet{{Version: 2, Members: []string{"b"}, K: 1}}
	goes()
	if slices.Contains(m.Voters, "c") || len(m.Former) != 1 || m.Elects(nil, func(n string) bool { return n == "a" || n == "c" }) {
		t.Fatalf("it votes: %+v", m)
	}
	goes()
	waits("the token log has it no more")
	token = []string{"a", "b"}
	goesLast, _ := m.Advance(s())
	if m = goesLast; !m.IsOut("c") || len(m.Former) > 0 || len(m.Present([]string{"a", "b", "c"})) != 2 || m.Leave("c", "") != m {
		t.Fatalf("it has not left: %+v", m)
	}
	if next := m.Begin(2, "b", []string{"a", "b", "c"}, true, 1); slices.Contains(next.Voters, "c") {
		t.Fatalf("the next active lets it vote: %+v", next)
	}

	if m = m.Join("c", ""); m.IsOut("c") || len(m.Voting([]string{"c"})) > 0 || m.MayCount("c") {
		t.Fatalf("it counts at once: %+v", m)
	}
	if back := m.Leave("c", ""); !back.Leaves("c") || back.Joins("c") || len(back.Voting([]string{"c"})) > 0 {
		t.Fatalf("it cannot be removed before it has come back: %+v", back)
	}
	knows["b"] = true
	waits("it is filled")
	filled = true
	goes()
	waits("writes count on its copy")
	sets = []wal.SyncSet{{Version: 3, Members: []string{"b", "c"}, K: 1}}
	next, why := m.Advance(s())
	if next == nil || !slices.Equal(next.Voters, []string{"a", "b", "c"}) || len(next.Former) != 1 || next.Told() != next {
		t.Fatalf("it does not vote: %+v, %s", next, why)
	}
}
