package agent

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"repld/internal/base/discovery"
	"repld/internal/base/sleep"
	"repld/internal/redis/forward"
)

// The pause after a failed connection doubles within these limits. A rejection has higher ones, so
// that many agents with a wrong password cause no storm of logins.
const (
	minPause, maxPause                 = 20 * time.Millisecond, 500 * time.Millisecond
	minRejectedPause, maxRejectedPause = 2 * time.Second, 30 * time.Second
)

var errStreamEnded = errors.New("the connection has ended, or the node is silent")

// node keeps a stream to one address. It is also the search's connection to that address, and
// answers from the last report, so that a search costs the nodes nothing.
type node struct {
	addr    string
	cluster *cluster
	stop    context.CancelFunc
	wake    chan struct{} // signaled when the folder has changed, or a stream has ended
	tried   chan struct{} // closed after the first attempt

	// Guarded by the cluster's mutex.
	stream *stream // nil if there is none
	err    error   // why not
	name   string  // from the last report, or ""
}

func (n *node) signal() {
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

// run keeps a stream with the folder's login until ctx ends. One with an earlier login is replaced
// only once the new one works, so that a typing error causes no outage.
func (n *node) run(ctx context.Context) {
	c := n.cluster
	var readers sync.WaitGroup
	defer readers.Wait()
	tried := sync.OnceFunc(func() { close(n.tried) })
	defer tried()
	for pause := time.Duration(0); ctx.Err() == nil; {
		folder, current := c.folderAndStream(n)
		if current != nil && current.login == loginOf(folder) {
			select {
			case <-n.wake:
			case <-ctx.Done():
			}
			_ = sleep.For(ctx, minPause) // in case each stream ends at once
			continue
		}
		s, err := openStream(ctx, c.o, n.addr, folder, func(err error) { c.noteFailure(n, err) })
		if err == nil {
			err = c.addStream(n, s)
		}
		if err == nil {
			readers.Go(func() { n.readReports(ctx, s) })
			pause = 0
		} else if ctx.Err() == nil {
			c.noteFailure(n, err)
			pause = nextPause(pause, err)
		}
		tried()
		sleep.AtMost(ctx, pause-rand.N(pause/4+1), n.wake)
	}
}

func nextPause(last time.Duration, err error) time.Duration {
	if isRejection(err) {
		return min(max(2*last, minRejectedPause), maxRejectedPause)
	}
	return min(max(2*last, minPause), maxPause)
}

func isRejection(err error) bool {
	_, is := errors.AsType[*discovery.RejectedError](err)
	return is
}

// readReports passes on the reports of s until that ends.
func (n *node) readReports(ctx context.Context, s *stream) {
	defer context.AfterFunc(ctx, s.abort)()
	for {
		r, err := forward.AskReport(s.reports, reportHold)
		if err != nil {
			s.abort()
			n.cluster.removeStream(n, s)
			return
		}
		n.cluster.noteReport(n, s, &r)
	}
}

// Ask implements [discovery.Conn].
func (n *node) Ask(ctx context.Context) (discovery.Answer, error) {
	select {
	case <-n.tried:
	case <-ctx.Done():
		return discovery.Answer{}, context.Cause(ctx)
	}
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	if n.stream == nil {
		return discovery.Answer{}, n.err
	}
	r := n.stream.report.Load()
	return discovery.Answer{Node: r.Node, Holder: r.Holder, Epoch: int64(r.Epoch), Active: r.Active}, nil
}

// Close implements [discovery.Conn]. The stream stays open.
func (n *node) Close() {}
