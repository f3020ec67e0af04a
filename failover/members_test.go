package failover

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/envelope"
	"repld/test/support/seed"
	"repld/wal"
)

// someMembers returns a sample record for the file and decoder tests.
func someMembers() *Members {
	m := new(Members).Begin(3, "a", []string{"b", "a", "c"}, true, 5e8)
	m = m.Begin(5, "b", []string{"b", "a", "c", "d", "w"}, true, 6e8)
	m.Incarnations = map[string]Lineage{"a": Lineage{}.Next("a1"), "b": Lineage{}.Next("b1").Next("b2")}
	m.Cluster = ClusterID{ID: "some", Drawn: 3, Final: true}
	return m
}

// A voter set that could elect under the previous settings stays required until it has the new
// ones.
func TestMembersBegin(t *testing.T) {
	three, five := []string{"a", "b", "c"}, []string{"a", "b", "c", "d", "e"}
	for _, c := range []struct {
		was    *Members
		voters []string
		leased bool
		former [][]string
	}{
		{&Members{}, three, true, nil},
		{&Members{Epoch: 1, Voters: three, Leased: true}, three, true, nil},
		{&Members{Epoch: 1, Voters: three, Leased: true}, three, false, [][]string{three}},
		{&Members{Epoch: 1, Voters: three, Leased: true}, five, true, [][]string{three}},
		{&Members{Epoch: 1, Voters: three}, five, true, nil},
		{&Members{Epoch: 1, Voters: five, Leased: true, Former: [][]string{three}}, five, true, [][]string{three}},
		{&Members{Epoch: 1, Voters: five, Leased: true, Former: [][]string{three}}, three, true, [][]string{five}},
	} {
		got := c.was.Begin(2, "a", c.voters, c.leased, 1)
		if !reflect.DeepEqual(got.Former, c.former) || !got.Newer(c.was) || got.Begin(2, "a", c.voters, c.leased, 1) != got || len(got.Known().Former) != 0 || !got.Known().Newer(got) {
			t.Errorf("after %+v: %+v, want former electorates %v", c.was, got, c.former)
		}
	}
}

// Merging incarnations and cluster ids is commutative and idempotent.
func TestMembersMerge(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	pick := func(all ...string) string { return all[rng.IntN(len(all))] }
	random := func() *Members {
		m := &Members{Epoch: wal.Epoch(rng.IntN(4)), Change: uint64(1 + rng.IntN(2))}
		if m.Epoch > 0 {
			m.Holder = fmt.Sprint("node of ", m.Epoch)
		}
		var l Lineage
		for i := range rng.IntN(4) {
			l = l.Next(fmt.Sprint(i, pick("x", "y")))
		}
		l.Votes = rng.IntN(2) == 0
		if l.Number > 0 {
			m.Incarnations = map[string]Lineage{"c": l}
		}
		if rng.IntN(3) > 0 {
			m.Cluster = ClusterID{ID: pick("x", "y"), Drawn: wal.Epoch(rng.IntN(3))}
		}
		return m
	}
	for range 5_000 {
		a, b := random(), random()
		ab, ba := a.Merge(b), b.Merge(a)
		la, lb := ab.Incarnations["c"], ba.Incarnations["c"]
		slices.Sort(la.Replaced)
		slices.Sort(lb.Replaced)
		if ab.Newer(ba) || ba.Newer(ab) || ab.Cluster != ba.Cluster || !la.equal(lb) {
			t.Fatalf("%+v and %+v: one becomes %+v, the other one %+v", a, b, ab, ba)
		}
		if ab.Merge(b) != ab || ab.Merge(a) != ab || ab.Merge(ba) != ab {
			t.Fatalf("%+v and %+v: told again, %+v changes", a, b, ab)
		}
	}
}

// R2, R14, R16: in a model of elections during a rolling configuration change, two nodes that serve
// at the same time share a voter, unless one was promoted manually.
func TestMembersPreventSplitBrain(t *testing.T) {
	for seed := range uint64(3000) {
		m := newMembersModel(seed)
		for range 60 {
			m.step()
			if why := m.findSplitBrain(); why != "" {
				t.Fatalf("seed %d: %s\n%s", seed, why, m.said)
			}
		}
	}
}

// membersModel has five nodes, each configured with one of three voter lists. A serving node is
// supported by the voters in its by field, and can renew its lease only with those that still
// follow its epoch.
type membersModel struct {
	rng   *rand.Rand
	nodes []string
	file  map[string]int // index of each node's configured list
	known map[string]*Members
	epoch wal.Epoch            // the token's epoch
	obeys map[string]wal.Epoch // epoch that each voter supports
	serve map[string]servingTenure
	said  string
}

// servingTenure holds the epoch in which a node serves, and its possible and actual supporters.
type servingTenure struct {
	epoch  wal.Epoch
	voters []string
	by     []string
}

var termsLists = [][]string{{"a", "b", "c"}, {"a", "b", "c", "d", "e"}, {"a", "c", "e"}}

func newMembersModel(seed uint64) *membersModel {
	m := &membersModel{rng: rand.New(rand.NewPCG(seed, 0)), nodes: termsLists[1], file: map[string]int{}, known: map[string]*Members{}, obeys: map[string]wal.Epoch{}, serve: map[string]servingTenure{}}
	first := new(Members).Begin(1, "a", termsLists[0], true, 1)
	for _, n := range m.nodes {
		m.known[n] = first
	}
	m.epoch = 1
	return m
}

// step changes a configuration, or lets a node try to win an election and serve with the nodes that
// it can reach.
func (m *membersModel) step() {
	x := m.nodes[m.rng.IntN(len(m.nodes))]
	if m.rng.IntN(3) == 0 {
		m.file[x] = m.rng.IntN(len(termsLists))
		delete(m.serve, x) // the node restarts
		return
	}
	voters := termsLists[m.file[x]]
	if !slices.Contains(voters, x) {
		return
	}
	var reached []string
	for _, n := range m.nodes {
		if n == x || m.rng.IntN(2) == 0 && slices.Contains(voters, n) {
			reached = append(reached, n)
		}
	}
	agree := slices.DeleteFunc(slices.Clone(reached), func(n string) bool { return m.known[n].Newer(m.known[x]) })
	for _, n := range reached { // a refusal carries the voter's record
		m.known[x] = m.known[x].Merge(m.known[n])
	}
	if len(agree) < len(reached) || len(agree) <= len(voters)/2 || !m.known[x].Elects(nil, func(n string) bool { return slices.Contains(agree, n) }) {
		return
	}
	m.epoch++
	m.known[x] = m.known[x].Begin(m.epoch, x, voters, true, 1)
	delete(m.serve, x)
	m.said += fmt.Sprintf("epoch %d: %s by %v, list %v, former %v\n", m.epoch, x, agree, voters, m.known[x].Former)
	// Some nodes are partitioned before they receive the record.
	var by []string
	for _, n := range agree {
		if n == x || m.rng.IntN(4) > 0 {
			m.known[n], m.obeys[n] = m.known[n].Merge(m.known[x]), m.epoch
			by = append(by, n)
		}
	}
	enough := len(by) > len(voters)/2
	for _, e := range m.known[x].Asked(x) {
		n := 0
		for _, v := range e.Others {
			if slices.Contains(by, v) {
				n++
			}
		}
		enough = enough && n >= e.acksNeeded()
	}
	if enough {
		m.serve[x] = servingTenure{m.epoch, voters, by}
		m.known[x] = m.known[x].Known()
	}
}

// findSplitBrain looks for two actives that could both renew their leases.
func (m *membersModel) findSplitBrain() string {
	lives := func(x string) bool {
		n := 0
		for _, v := range m.serve[x].by {
			if m.obeys[v] == m.serve[x].epoch {
				n++
			}
		}
		return n > len(m.serve[x].voters)/2 && m.obeys[x] == m.serve[x].epoch
	}
	for x := range m.serve {
		for y := range m.serve {
			if x < y && lives(x) && lives(y) {
				return fmt.Sprintf("%s and %s serve", x, y)
			}
		}
	}
	return ""
}

// D11: one damaged copy of the record is tolerated. If both are damaged, the error gives the fix. A
// missing record reads as empty.
// Faults: D11 (membership record)
func TestMembersFile(t *testing.T) {
	fs := vfs.NewMem()
	if m, err := ReadMembers(fs, ""); err != nil || !m.equal(&Members{}) {
		t.Fatalf("without a file: %+v, %v", m, err)
	}
	want := someMembers()
	if err := WriteMembers(fs, "", want); err != nil {
		t.Fatal(err)
	}
	damage := func(at int64) {
		t.Helper()
		f, err := fs.OpenReadWrite(MembersFile, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.WriteAt([]byte("x"), at)
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	for _, at := range []int64{envelope.HeaderSize + 5, -1} {
		if at >= 0 {
			damage(at)
		}
		if got, err := ReadMembers(fs, ""); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
	damage(membersSlotSize + envelope.HeaderSize + 5)
	if _, err := ReadMembers(fs, ""); !errors.Is(err, ErrCorrupt) {
		t.Errorf("both copies are damaged: %v", err)
	}
}

func FuzzDecodeMembers(f *testing.F) {
	b, err := encodeMembers(someMembers())
	if err != nil {
		f.Fatal(err)
	}
	seed.Add(f, b[:1000])
	seed.Add(f, envelope.Encode(membersMagic, 1, []byte(`{"epoch":1,"future":1}`)))
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeMembers(b)
		if err != nil {
			return
		}
		again, err := encodeMembers(m)
		if err != nil {
			return // escaping made the record too long
		}
		if decoded, err := decodeMembers(again); err != nil || !decoded.equal(m) {
			t.Fatalf("%+v became %+v, %v", m, decoded, err)
		}
	})
}

var writeGolden = flag.Bool("write", false, "make the golden record anew; only for a version that adds one")

// TestGoldenMembers checks that a record written by version 1.1 is read correctly.
func TestGoldenMembers(t *testing.T) {
	listed := someMembers()
	listed.Roster = Roster{{Name: "a", Addr: "a:1", More: []string{"a2:1"}, Client: "a:2"}, {Name: "w", Addr: "w:1", Heartbeat: "w:3", Witness: true}}
	for name, want := range map[string]*Members{"members": someMembers(), "roster": listed} {
		golden := "../test/golden/1.1/" + name
		if *writeGolden && os.Mkdir(golden, 0o755) == nil {
			if err := WriteMembers(vfs.Default, golden, want); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := ReadMembers(vfs.Default, golden); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s holds %+v, %v", name, got, err)
		}
	}
}

// R16: until the former voters have the new settings, a candidate needs a majority of them too.
func TestMembersElects(t *testing.T) {
	m := new(Members).Begin(3, "a", []string{"a", "b", "c"}, true, 5e8).Begin(4, "c", []string{"a", "b", "c", "d", "e"}, true, 5e8)
	for _, x := range []struct {
		terms         *Members
		away, support []string
		want          bool
	}{
		{m, nil, []string{"b", "c", "d"}, true},
		{m, nil, []string{"c", "d", "e"}, false}, // a and b may elect another one
		{m, nil, []string{"a", "b"}, false},
		{m, []string{"a", "b"}, []string{"c", "d"}, true},
		{m.Known(), nil, []string{"c", "d", "e"}, true},
	} {
		if got := x.terms.Elects(x.away, func(n string) bool { return slices.Contains(x.support, n) }); got != x.want {
			t.Errorf("%v elect without %v, former voters %v: %t", x.support, x.away, x.terms.Former, got)
		}
	}
}

func (m *Members) equal(o *Members) bool {
	return !m.Newer(o) && !o.Newer(m) && m.Cluster == o.Cluster && maps.EqualFunc(m.Incarnations, o.Incarnations, Lineage.equal)
}
