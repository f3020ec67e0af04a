//go:build integration

package server

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"repld/internal/redis/backend"
	"repld/internal/redis/forward"
	"repld/test/support/bubble"
	"repld/wal"
)

// stallingBackend delays its first submission until resume is closed, as a large command would.
type stallingBackend struct {
	*fakeBackend
	stalled atomic.Bool
	resume  chan struct{}
}

func (b *stallingBackend) Submit(
	ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error),
) {
	if !b.stalled.Swap(true) {
		<-b.resume
	}
	b.fakeBackend.Submit(ctx, fn, done)
}

// killModel is a pair whose active has received, but not executed, a write of the standby's client.
type killModel struct {
	simulatedPair
	backend *stallingBackend
	client  net.Conn
	kill    string
	starts  atomic.Int64 // of the standby
	stream  atomic.Pointer[forward.Mux]
	near    net.Conn   // the standby's end of stream
	far     []net.Conn // the active's ends of all streams
}

func newKillModel(t *testing.T) *killModel {
	m := &killModel{simulatedPair: simulatedPair{t: t}}
	m.backend = &stallingBackend{fakeBackend: newFake(t), resume: make(chan struct{})}
	m.active = newUnlistenedServer(t, Options{Backend: m.backend})
	m.startStandby()
	near, far := simulatedPipe(0)
	m.standby.startSession(far, false, false)
	client := peerOf(t, near)
	m.client, m.kill = near, "CLIENT KILL ID "+client.do("CLIENT ID")[1:]
	client.send(encode("SET", "k", "late"))
	passTime(simulatedLatency)
	return m
}

// standbyProcess is the [forward.Forwarder] of one start of the standby.
type standbyProcess struct {
	*killModel
	start int64
}

func (m standbyProcess) Open(context.Context) (net.Conn, error) {
	if m.unreachable.Load() || m.start != m.starts.Load() {
		return nil, net.ErrClosed
	}
	c, err := m.stream.Load().Open()
	return c, err
}

func (m *killModel) startStandby() {
	process := standbyProcess{m, m.starts.Add(1)}
	m.reconnect()
	m.standby = newUnlistenedServer(m.t, Options{Backend: m.backend.fakeBackend, Forward: process})
}

// reconnect replaces the stream. The active does not notice the end of the former one.
func (m *killModel) reconnect() {
	near, left := net.Pipe()
	right, far := net.Pipe()
	m.t.Cleanup(func() { _, _ = left.Close(), right.Close() })
	go func() { _, _ = io.Copy(left, right) }()
	go func() { _, _ = io.Copy(right, left) }()
	o := forward.MuxOptions{}
	go func() { // the clients notice any error
		_ = forward.ServeMux(far, o, func(c *forward.Channel) {
			_ = m.active.ServeForwarded(c, "b")
		})
	}()
	m.stream.Store(forward.NewMux(near, o))
	if m.near != nil {
		_ = m.near.Close()
	}
	m.near, m.far = near, append(m.far, far)
}

// step applies an event, and reports whether it was a kill that has succeeded.
func (m *killModel) step(event string) (killed bool) {
	switch event {
	case "close":
		_ = m.client.Close()
	case "wait":
		passTime(3 * simulatedWait)
	case "partition", "reconnect":
		m.unreachable.Store(event == "partition")
		m.reconnect()
	case "restart":
		for _, stream := range m.far {
			_ = stream.Close()
		}
		m.startStandby()
	case "kill":
		return strings.HasPrefix(m.connect(m.standby).do(m.kill), ":")
	}
	passTime(simulatedLatency)
	return false
}

// After any three events, a kill succeeds once the active is reachable. After a kill that has
// succeeded, the client's write has no effect.
func TestKillAfterEveryOrderOfFaults(t *testing.T) {
	events := []string{"close", "wait", "partition", "reconnect", "restart", "kill"}
	n := len(events)
	for i := range n * n * n {
		order := []string{events[i%n], events[i/n%n], events[i/n/n], "kill", "reconnect", "kill"}
		t.Run(fmt.Sprint(order[:3]), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) { newKillModel(t).check(order) })
		})
	}
}

func (m *killModel) check(order []string) {
	if !m.backend.stalled.Load() {
		m.t.Fatal("the write has not reached the active")
	}
	killed := false
	for _, event := range order {
		killed = killed || m.step(event)
	}
	if !killed {
		m.t.Error("no kill has succeeded")
	}
	direct := m.connect(m.active)
	direct.do("SET k new")
	close(m.backend.resume)
	passTime(simulatedLatency)
	expect(m.t, direct.pipeline("GET k"), `"new"`)
}
