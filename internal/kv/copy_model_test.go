//go:build integration

package kv_test

import (
	"crypto/sha1"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"repld/internal/base/slots"
	"repld/internal/kv"
	"repld/test/support/seed"
)

// TestCopyModel copies several sources into several targets in tiny pages, while random commands
// change the sources. After each exact page, the target must equal that source. COPY_RUNS sets the
// number of runs.
func TestCopyModel(t *testing.T) {
	first, runs := seed.Seed(t), 3
	if text := os.Getenv("COPY_RUNS"); text != "" {
		runs, _ = strconv.Atoi(text)
	}
	for i := range uint64(runs) {
		t.Run(fmt.Sprint(first+i), func(t *testing.T) { newCopyModel(t, first+i).run() })
	}
}

type copyModel struct {
	*rand.Rand
	t       *testing.T
	sources []*workload
	targets []*testGroup
	pairs   []*copyPair
	pageOps int // the largest page
}

// copyPair is a source and a target whose slots overlap.
type copyPair struct {
	source *workload
	target *testGroup
	filter kv.CopyFilter
	cursor kv.CopyCursor
}

func newCopyModel(t *testing.T, seed uint64) *copyModel {
	m := &copyModel{Rand: rand.New(rand.NewPCG(seed, 0)), t: t}
	m.pageOps = pick(m.Rand, 4, 16, 64)
	from, databases := slots.Split(1+m.IntN(3)), m.IntN(3) > 0
	for i, owned := range from {
		m.sources = append(m.sources, newWorkload(m.Rand, m.newGroup(), fmt.Sprint("source", i), slots.NewSet(owned)))
	}
	m.sources[0].sharesRows = true
	for _, wanted := range slots.Split(1 + m.IntN(3)) {
		target := m.newGroup()
		m.targets = append(m.targets, target)
		for i, owned := range from {
			if both := slots.NewSet(owned).Intersect(slots.NewSet(wanted)); both.Len() > 0 {
				filter := kv.CopyFilter{Slots: both, Databases: databases, Shared: i == 0, Setting: isSharedSetting}
				m.pairs = append(m.pairs, &copyPair{source: m.sources[i], target: target, filter: filter})
			}
		}
	}
	return m
}

// newGroup returns a group that may count its bytes.
func (m *copyModel) newGroup() *testGroup {
	g := newTestGroup(m.t)
	if m.IntN(2) == 0 {
		g.write(func(x *kv.Txn) error { return x.SetSizeLimit(kv.SizeLimit{Bytes: 1}) })
		for !g.q.SizeStatus().Complete() {
			g.write(func(x *kv.Txn) error { return x.CountNextRows(10) })
		}
	}
	return g
}

func (m *copyModel) run() {
	m.change(100 * len(m.sources))
	for range 300 {
		m.change(pick(m.Rand, 0, 1, 1, 2, 5, 20))
		switch p := pick(m.Rand, m.pairs...); m.IntN(60) {
		case 0:
			if m.IntN(3) == 0 {
				p.source.changeDatabases()
			}
		case 1:
			m.restart(p.target)
		case 2:
			p.target.failOver()
		case 3, 4, 5:
			p.target.apply()
			p.target.sweepGarbage()
		case 6, 7, 8, 9, 10, 11:
			for !m.pull(p) {
			}
		default:
			for range 1 + m.IntN(5) {
				m.pull(p)
			}
		}
	}
	m.finish()
}

func (m *copyModel) change(steps int) {
	for range steps {
		w := pick(m.Rand, m.sources...)
		if w.step(); m.IntN(3) == 0 {
			w.g.apply()
		}
	}
}

// pull transfers one page, and reports whether it was exact.
func (m *copyModel) pull(p *copyPair) bool {
	page, err := p.source.g.page(p.cursor, p.filter, 1+m.IntN(m.pageOps))
	if errors.Is(err, kv.ErrCopyRestart) {
		m.restart(p.target)
		return false
	}
	if p.target.must(err); m.IntN(10) == 0 {
		return false // the page is lost
	}
	if !page.Exact && page.Next.Equal(p.cursor) {
		m.t.Fatalf("the copy does not advance from %+v", p.cursor)
	}
	p.target.must(p.target.applyPage(page.Ops))
	stored, err := json.Marshal(page.Next)
	p.cursor = kv.CopyCursor{}
	p.target.must(errors.Join(err, json.Unmarshal(stored, &p.cursor)))
	if page.Exact {
		p.compare()
	}
	return page.Exact
}

func (m *copyModel) restart(target *testGroup) {
	target.clear()
	for _, p := range m.pairs {
		if p.target == target {
			p.cursor = kv.CopyCursor{}
		}
	}
}

// finish completes the copy, and checks that the targets then work on their own.
func (m *copyModel) finish() {
	for i := 0; i < len(m.pairs); i++ {
		for !m.pull(m.pairs[i]) {
		}
		if slices.ContainsFunc(m.pairs[:i], func(p *copyPair) bool { return p.cursor.Equal(kv.CopyCursor{}) }) {
			i = -1 // its target has restarted
		}
	}
	for _, p := range m.pairs {
		for p.source.g.sweepRemoved(1000) || p.target.sweepRemoved(1000) {
		}
		p.compare()
	}
	for _, target := range m.targets {
		target.closeAndVerify()
	}
}

func (p *copyPair) compare() {
	source, t := p.source.g, p.target.t
	t.Helper()
	p.target.now = source.now
	p.compareKeys()
	if got, want := p.target.digests(p.filter), source.digests(p.filter); !slices.Equal(got, want) {
		t.Fatalf("digests %v, want %v", got, want)
	}
	for _, i := range p.target.inconsistencies() { // the keys of other sources may be partial
		if i.Orphan != 0 || i.ByteCount || p.filter.Slots.Contains(slots.Of(i.Key)) {
			t.Fatal(i)
		}
	}
	if p.filter.Shared && p.target.sharedDigest() != source.sharedDigest() {
		t.Fatal("the shared rows differ")
	}
	if got, want := p.keylessRows(p.target), p.keylessRows(source); !slices.Equal(got, want) {
		t.Fatalf("results and scripts %q, want %q", got, want)
	}
}

func (p *copyPair) compareKeys() {
	for db := range workloadDatabases {
		for _, key := range p.source.keys {
			if !p.filter.Slots.Contains(slots.Of([]byte(key))) {
				continue
			}
			got, want := p.target.contents(db, key), "+none\r\n:-2\r\n"
			if db == 0 || p.filter.Databases {
				want = p.source.g.contents(db, key)
			}
			if short := strings.NewReplacer(strings.Repeat("m", 300), "…", "\r\n", " "); got != want {
				p.target.t.Fatalf("key %q of database %d is\n%.2000q, want\n%.2000q", key, db, short.Replace(got), short.Replace(want))
			}
		}
	}
}

// keylessRows returns the results and scripts of the pair's source that g has.
func (p *copyPair) keylessRows(g *testGroup) (rows []string) {
	g.inspect(func(x *kv.Txn) {
		for i := range workloadNames {
			name := p.source.keylessName(i)
			result, _, err := x.IdempotentResult(name)
			g.must(err)
			script, _, err := x.Script(sha1.Sum(name))
			g.must(err)
			rows = append(rows, fmt.Sprint(result.ExpireAt, string(result.Reply), string(script)))
		}
	})
	return rows
}
