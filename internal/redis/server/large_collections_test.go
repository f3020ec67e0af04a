//go:build integration

package server

import (
	"cmp"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"repld/wal"
)

// sendElements sends a command with the elements from 0 to n, in batches of size lot.
func (p *peer) sendElements(n, lot int, command ...string) {
	p.t.Helper()
	for from := 0; from < n; from += lot {
		args := command[:len(command):len(command)]
		for i := from; i < min(from+lot, n); i++ {
			args = append(args, "job:"+strconv.Itoa(i))
		}
		if got := p.args(args...); strings.HasPrefix(got, "-") {
			p.t.Fatal(got)
		}
	}
}

// A push to a list of a million elements writes less than 200 B of log, including the frame.
func TestPushToLargeListIsShort(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	p := dial(t, path)
	n := 1_000_000
	if testing.Short() {
		n = 10_000
	}
	p.sendElements(n, 10_000, "RPUSH", "queue:default")
	var logged int
	f.mu.Lock()
	f.applied = func(frames []*wal.Frame) { logged = len(frames[0].Bytes) }
	f.mu.Unlock()
	expect(t, []string{p.do("LPUSH queue:default a-job-of-20-bytes-00")}, ":"+strconv.Itoa(n+1))
	f.mu.Lock()
	defer f.mu.Unlock()
	t.Logf("%d B of log", logged)
	if logged == 0 || logged >= 200 {
		t.Error("want less than 200 B")
	}
}

// BenchmarkAfterChurn compares operations on a fresh collection with those on one through which a
// million elements have passed (set ELEMENTS to change that). Both stay at a thousand elements. The
// first thousand operations run before the state reclaims space, which a node triggers every few
// seconds.
func BenchmarkAfterChurn(b *testing.B) {
	const left, lot = 1000, 1000
	gone, err := strconv.Atoi(cmp.Or(os.Getenv("ELEMENTS"), "1000000"))
	if err != nil {
		b.Fatal(err)
	}
	pop := func(p *peer, n int) {
		for range n / lot {
			p.do("LPOP k " + strconv.Itoa(lot))
		}
	}
	remove := func(p *peer, n int) { p.sendElements(n, lot, "SREM", "k") }
	for _, x := range []struct {
		name, put string
		take      func(p *peer, n int)
		next      []string
	}{
		{"RPUSH+LPOP", "RPUSH", pop, []string{"RPUSH k x", "LPOP k"}},
		{"SADD+SREM", "SADD", remove, []string{"SADD k x", "SREM k x"}},
		{"SRANDMEMBER", "SADD", remove, []string{"SRANDMEMBER k"}},
		{"SSCAN", "SADD", remove, []string{"SSCAN k 0"}},
	} {
		for _, n := range []int{0, gone} {
			b.Run(x.name+"/after-"+strconv.Itoa(n), func(b *testing.B) {
				f := newFake(b)
				_, path := startServer(b, Options{Backend: f})
				p := dial(b, path)
				p.sendElements(n+left, lot, x.put, "k")
				x.take(p, n)
				began := time.Now()
				for range lot {
					p.pipeline(x.next...)
				}
				first := time.Since(began) / lot
				if err := f.store.Reclaim(b.Context()); err != nil {
					b.Fatal(err)
				}
				for b.Loop() {
					p.pipeline(x.next...)
				}
				b.ReportMetric(float64(first), "first-ns/op")
			})
		}
	}
}
