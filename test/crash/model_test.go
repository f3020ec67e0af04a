//go:build integration

package crash

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"

	"repld/wal"
)

// model records what was acked or promised, and when. A later crash must preserve all of it.
type model struct {
	now func() int // index of the next operation of any disk

	mu    sync.Mutex
	sent  map[string][]timedValue // versions of a key, as sent
	acked map[string][]timedValue // as acked
	seen  map[string][]timedValue // epochs of a node
}

// timedValue records that v was reached before disk operation at.
type timedValue struct{ at, v int }

func newModel(now func() int) *model {
	return &model{now: now, sent: map[string][]timedValue{}, acked: map[string][]timedValue{}, seen: map[string][]timedValue{}}
}

const keys = 24

func keyName(i int) string { return fmt.Sprintf("key-%02d", i) }

// valueOf returns the incompressible value for version v of a key.
func valueOf(key string, v int) string {
	rng := rand.New(rand.NewPCG(uint64(v), uint64(key[len(key)-1])))
	var b strings.Builder
	fmt.Fprintf(&b, "%s/%d/", key, v)
	for range 300 + rng.IntN(900) {
		b.WriteByte(byte(33 + rng.IntN(90)))
	}
	return b.String()
}

// next records that a new version of key is being sent, and returns it.
func (m *model) next(key string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	v := len(m.sent[key]) + 1
	m.sent[key] = append(m.sent[key], timedValue{m.now(), v})
	return v
}

func (m *model) ack(key string, v int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.acked[key] = append(m.acked[key], timedValue{m.now(), v})
}

func (m *model) epoch(node string, e wal.Epoch) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.seen[node] = append(m.seen[node], timedValue{m.now(), int(e)})
}

// maxBefore returns the highest value recorded before operation n began.
func maxBefore(all []timedValue, n int) (v int) {
	for _, m := range all {
		if m.at <= n {
			v = max(v, m.v)
		}
	}
	return v
}

// check verifies the values found after a crash at operation n. Each key must have a version that
// was sent and is no older than the acked one (R1).
func (m *model) check(n int, found []string) error {
	if len(found) != keys+1 {
		return fmt.Errorf("%d values for %d keys and the jobs", len(found), keys)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, value := range found[:keys] {
		key := keyName(i)
		low, high := maxBefore(m.acked[key], n), maxBefore(m.sent[key], n)
		v, ok := versionOf(key, value, high)
		if !ok {
			return fmt.Errorf("%s has a value that nobody wrote: %.40q", key, value)
		}
		if v < low || v > high {
			return fmt.Errorf("%s has version %d: version %d was acked, %d sent", key, v, low, high)
		}
	}
	return m.checkJobs(n, strings.Fields(found[keys]))
}

// promised is the epoch that the node had persisted before operation n (R3).
func (m *model) promised(node string, n int) wal.Epoch {
	m.mu.Lock()
	defer m.mu.Unlock()
	return wal.Epoch(maxBefore(m.seen[node], n))
}
