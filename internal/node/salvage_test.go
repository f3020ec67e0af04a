package node

import (
	"strconv"
	"strings"
	"testing"

	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

// salvageLines runs lines such as "hset KEY PREFIX COUNT", "rename FROM TO", "del KEY" and "flush".
func (m *testNode) salvageLines(lines string) {
	for line := range strings.SplitSeq(lines, ";") {
		switch w := strings.Fields(line); {
		case len(w) == 0:
		case w[0] == "hset":
			n, err := strconv.Atoi(w[3])
			requireNoError(m.t, err)
			m.hset(w[1], fieldNames(w[2], n)...)
		case w[0] == "rename":
			requireNoError(m.t, m.write(func(x *kv.Txn) error { return x.Rename([]byte(w[1]), []byte(w[2])) }))
		case w[0] == "del":
			m.del(m.t, w[1])
		default:
			requireNoError(m.t, m.write((*kv.Txn).Clear))
		}
	}
}

// Salvage writes the change of a key whole, or leaves the key alone and reports a conflict. At the
// cut the hash a has 200 fields, b has 300, and s has 3.
func TestSalvageWholeKeys(t *testing.T) {
	testenv.Long(t)
	type sizes = map[string]int
	for name, c := range map[string]struct {
		suffix, since, keys, except string
		want                        sizes
		conflicts                   uint64
	}{
		"rename":               {suffix: "hset a x 1; rename a c; hset c y 1", want: sizes{"a": 0, "c": 202}},
		"exchange":             {suffix: "rename a c; rename b a; rename c b", want: sizes{"a": 300, "b": 200, "c": 0}},
		"rotation":             {suffix: "rename a b; hset a x 150", want: sizes{"a": 150, "b": 200}},
		"rebuilt smaller":      {suffix: "del a; hset a f 150", want: sizes{"a": 150}},
		"target changed since": {suffix: "rename a c", since: "hset c x 1", want: sizes{"a": 200, "c": 1}, conflicts: 2},
		"source changed since": {suffix: "rename a c", since: "hset a x 1", want: sizes{"a": 201, "c": 0}, conflicts: 2},
		"source deleted since": {suffix: "rename a b", since: "del a", want: sizes{"b": 300}, conflicts: 1},
		"only source selected": {suffix: "rename a c", keys: "a", want: sizes{"a": 200, "c": 0}, conflicts: 1},
		"only target selected": {suffix: "rename a c", keys: "c", want: sizes{"a": 200, "c": 0}, conflicts: 1},
		"source excepted":      {suffix: "rename a c", except: "ANY a", want: sizes{"a": 200, "c": 0}, conflicts: 1},
		"target excepted":      {suffix: "rename a b", except: "SET b", want: sizes{"a": 200, "b": 300}, conflicts: 1},
		"write before mistake": {suffix: "hset a x 1; del a", except: "DEL a", want: sizes{"a": 201}},
		"write after mistake":  {suffix: "del s; hset s x 1", except: "DEL s", want: sizes{"s": 3}, conflicts: 1},
		"write after flush":    {suffix: "flush; hset s x 1; hset c x 1", except: "CLEAR", want: sizes{"s": 3, "c": 1}, conflicts: 1},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				nodes := startThreeNodes(t, laggedC)
				nodes.nodes["a"].salvageLines("hset a f 200; hset b f 300; hset s f 3; hset moment f 1;" + c.suffix)
				nodes.waitSettled("a")
				n := nodes.nodes["c"]
				_, err := n.promote(admin.PromoteRequest{Before: "SET moment", AcceptCut: true})
				requireNoError(t, err)
				n.salvageLines(c.since)
				saved, err := admin.DivergedSuffixes.Run(t.Context(), n.api(), admin.None{})
				requireNoError(t, err)
				for range 2 {
					r := n.salvageInParts(t, admin.SalvageRequest{Name: saved[0].Name, Keys: c.keys, Except: c.except, Apply: true})
					if r.Conflicts != c.conflicts {
						t.Errorf("want %d conflicts: %+v", c.conflicts, r)
					}
					for key, want := range c.want {
						if got, _ := n.fields(key); got != want {
							t.Errorf("%s has %d fields, want %d", key, got, want)
						}
					}
				}
				nodes.waitSettled("c")
				if v, err := n.compareDigests(t.Context()); err != nil || !v.OK {
					t.Errorf("verify: %v, %v", v.Notes, err)
				}
			})
		})
	}
}
