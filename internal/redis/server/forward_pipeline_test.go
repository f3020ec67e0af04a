//go:build integration

package server

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"repld/internal/redis/forward"
	"repld/test/support/seed"
	"repld/wal"
)

// randomPipeline returns commands of each kind that can share a request, and some that end one.
func randomPipeline(r *rand.Rand) (lines []string) {
	command := func() string {
		key := fmt.Sprint("k", r.IntN(3))
		choices := []string{
			"INCR " + key, "INCR " + key, "GET " + key, "SETNX " + key + " 7", "DEL " + key, "LPOP " + key,
			"RPUSH list " + key, "LPOP list", "PING", fmt.Sprint("PUBLISH news ", len(lines)),
		}
		return choices[r.IntN(len(choices))]
	}
	for range 1 + r.IntN(12) {
		switch kind := r.IntN(20); {
		case kind < 5:
			lines = append(lines, "MULTI")
			for range r.IntN(3) {
				lines = append(lines, command())
			}
			lines = append(lines, []string{"INCR total", "INCR total", "SELECT 1", "NONSENSE"}[r.IntN(4)])
			lines = append(lines, "INCR total", "EXEC")
		case kind < 7:
			lines = append(lines, fmt.Sprint("SELECT ", r.IntN(2)))
		case kind < 8:
			lines = append(lines, "CLIENT GETNAME")
		default:
			lines = append(lines, command())
		}
	}
	return lines
}

// truncatedLink fails when it has delivered so many bytes.
type truncatedLink struct {
	net.Conn
	left *int
}

func (l truncatedLink) Read(b []byte) (int, error) {
	if *l.left == 0 {
		return 0, io.ErrUnexpectedEOF
	}
	n, err := l.Conn.Read(b[:min(len(b), *l.left)])
	*l.left -= n
	return n, err
}

// failLinks makes the first links lose a request, its answer, or the end of that.
func (p *forwardingPair) failLinks(r *rand.Rand) {
	faults := make(chan func(net.Conn) net.Conn, 3)
	for range 1 + r.IntN(cap(faults)) {
		kind, left := r.IntN(4), len(forward.Identity{}.Append(nil))+r.IntN(200)
		faults <- func(c net.Conn) net.Conn {
			switch kind {
			case 0:
				return faultyLink{c, func(net.Conn, []byte) {}}
			case 1:
				return faultyLink{c, deliver}
			case 2: // the query overtakes some of the commands
				return faultyLink{c, func(c net.Conn, request []byte) { go deliver(c, slices.Clone(request)) }}
			}
			return truncatedLink{c, &left}
		}
	}
	close(faults)
	p.forwarder.set(false, func() (net.Conn, error) {
		c, err := p.open()
		if fault, ok := <-faults; ok {
			c = fault(c)
		}
		return c, err
	})
}

// agentRemote is a [Remote] whose links a test chooses.
type agentRemote struct {
	*fakeForwarder
	report forward.Report
}

func (r *agentRemote) Report() *forward.Report { return &r.report }
func (r *agentRemote) Obstacle() error         { return nil }

// useAgent replaces the standby of p with an agent.
func (p *forwardingPair) useAgent(t *testing.T) {
	stream := streamOf(t, dial(t, p.direct.conn.RemoteAddr().String()))
	p.open = func() (net.Conn, error) { return stream.mux.Open() }
	_, connect := newTestAgent(t, &agentRemote{p.forwarder, stream.report})
	p.client = connect()
}

// R21: wherever its links fail, a pipeline has the replies and effects that it has on the active,
// through a standby and through an agent.
// Only a message may be lost, and none arrives twice.
func TestForwardedPipelineModel(t *testing.T) {
	base, runs := seed.Seed(t), 100
	if os.Getenv("NIGHTLY") != "" {
		runs = 1500
	}
	for run := range 2 * runs {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			t.Parallel()
			r := rand.New(rand.NewPCG(base, uint64(run)))
			p := newForwardingPairOf(t, Options{MaxBatch: 1 + r.IntN(12)}, Options{MaxBatch: 1 + r.IntN(40)})
			if run >= runs {
				p.useAgent(t)
			}
			_, path := startServer(t, Options{Backend: newFake(t)})
			model := dial(t, path)
			dial(t, path).do("SUBSCRIBE news")
			p.direct.do("SUBSCRIBE news")
			p.failLinks(r)
			lines := randomPipeline(r)
			for db := range 2 {
				lines = append(lines, "GET total", fmt.Sprint("SELECT ", db), "MGET k0 k1 k2 total", "LRANGE list 0 -1")
			}
			got, want := p.client.pipeline(lines...), model.pipeline(lines...)
			for i, line := range lines {
				if got[i] != want[i] && (got[i] != ":0" || !strings.HasPrefix(line, "PUBLISH")) {
					t.Fatalf("command %d of %q:\n got %q\nwant %q", i, lines, got, want)
				}
			}
			messages := p.direct.receivedMessages()
			if len(slices.Compact(slices.Sorted(slices.Values(messages)))) != len(messages) {
				t.Errorf("%q has published %q", lines, messages)
			}
		})
	}
}

// countingLink counts its requests.
type countingLink struct {
	net.Conn
	requests *atomic.Int64
}

func (l countingLink) Write(b []byte) (int, error) {
	l.requests.Add(1)
	return l.Conn.Write(b)
}

// The writes of a pipeline share a request, and so a commit, whatever stands between them.
func TestPipelineIsOneRequest(t *testing.T) {
	for _, between := range []string{
		"MULTI;SET a 1;PUBLISH c m;GET a;EXEC", "SELECT 1", "PING", "ECHO x", "PUBLISH c m", viaScript("INCR n") + ";PUBLISH c m",
	} {
		p := newForwardingPair(t, Options{})
		var requests atomic.Int64
		p.forwarder.set(false, func() (net.Conn, error) {
			c, err := p.open()
			return countingLink{c, &requests}, err
		})
		expect(t, p.client.pipeline("MULTI", "INCR n"), "+OK", "+QUEUED")
		replies := p.client.pipeline(strings.Split("EXEC"+strings.Repeat(";"+between+";INCR n", 10), ";")...)
		failed := slices.ContainsFunc(replies, func(reply string) bool { return reply[0] == '-' })
		if n := requests.Load(); n != 1 || failed {
			t.Errorf("%s: %d requests, with the replies %q", between, n, replies)
		}
	}
}

// R21: large reads are neither copied into the log nor repeated after a later write.
func TestLargeReadBesideWrites(t *testing.T) {
	value := strings.Repeat("v", forward.MaxSavedReads/2)
	big := `"` + value + `"`
	for lines, want := range map[string][]string{
		"GET big;GET big;DEL big":                   {big, big, ":1"},
		"INCR n;GET big":                            {":1", big},
		"INCR n;MGET big big;DEL big":               {":1", "[" + big + " " + big + "]", ":1"},
		"INCR n;MULTI;GET big;GET big;EXEC;DEL big": {":1", "+OK", "+QUEUED", "+QUEUED", "[" + big + " " + big + "]", ":1"},
		"INCR n;GET n;INCR n":                       {":1", `"1"`, ":2"},
	} {
		p := newForwardingPair(t, Options{})
		p.direct.args("SET", "big", value)
		var logged atomic.Int64
		p.state.onApplied(func(frames []*wal.Frame) {
			for _, f := range frames {
				_ = f.Each(func(r wal.Record) error { // it returns only the errors of this function
					logged.Add(int64(len(r.Payload)))
					return nil
				})
			}
		})
		p.failFirstRequest(deliver)
		expect(t, p.client.pipeline(strings.Split(lines, ";")...), want...)
		if n := logged.Load(); n == 0 || n > forward.MaxSavedReads/8 {
			t.Errorf("%s has logged %d bytes", lines, n)
		}
	}
}

// R21, R25: if the active cannot confirm a pipeline, its writes keep their proof. But outside a
// failover, the client learns that a message is dropped.
func TestUnconfirmedPipeline(t *testing.T) {
	for between, want := range map[string][]string{
		"GET n":       {":1", `"1"`, ":2"},
		"PUBLISH c m": {"-" + unknownWrite, "-" + unknownRead, "-" + unknownWrite},
	} {
		p := newForwardingPair(t, Options{})
		var links atomic.Int64
		p.forwarder.set(false, func() (net.Conn, error) {
			p.state.stale.Store(links.Add(1) == 1) // the lease is back in time for a query
			return p.open()
		})
		expect(t, p.client.pipeline("INCR n", between, "INCR n"), want...)
	}
}

// A receipt is added after the commit, so the reply without it is not saved.
func TestLostAnswerToReceipt(t *testing.T) {
	p := newForwardingPair(t, Options{})
	active, _ := startServer(t, Options{Backend: receiptBackend{fakeBackend: p.state}})
	p.open = linksTo(t, active)
	p.failFirstRequest(deliver)
	expect(t, p.client.pipeline("REPLD.RECEIPT DEL k", "INCR n"), "-"+unknownWrite, ":1")
}

// An event loop relays the replies of several transactions.
func TestLoopForwardsTransactions(t *testing.T) {
	l := newLoopForwarding(t)
	expect(t, l.pipeline("MULTI", "INCR n", "EXEC", "SELECT 1", "PING", "MULTI", "INCR n", "GET n", "EXEC"),
		"+OK", "+QUEUED", "[:1]", "+OK", "+PONG", "+OK", "+QUEUED", "+QUEUED", `[:1 "1"]`)
	expect(t, []string{l.do("INCR n"), l.other.do("GET n")}, ":2", `"1"`)
}
