package server

import (
	"net"
	"runtime"
	"sync"
	"syscall"
	"time"

	"repld/internal/base/grid"
	"repld/internal/base/sockio"
)

// eventLoop serves many plain connections with two goroutines. One reads and executes requests, and
// the other sends replies when the Backend has a result. As long as its commands do not block, a
// connection costs no goroutine, no wake-up and no empty read. A connection that must block, or
// whose client does not read its replies, temporarily gets its own goroutine (see
// driver.serveDedicated).
type loop struct {
	srv  *Server
	poll *sockio.Poller
	news chan struct{} // capacity 1: something was posted

	mu struct {
		sync.Mutex
		drivers map[int64]*driver
		posted  []*driver
	}
}

// startLoops starts GOMAXPROCS/2 event loops, leaving the other processors to the log, the state
// and replication. If no loop can be started, each connection gets a goroutine.
func (s *Server) startLoops() {
	for range max(1, runtime.GOMAXPROCS(0)/2) {
		p, err := sockio.NewPoller()
		if err != nil {
			s.opts.Logger.Warn("cannot start an event loop; without one, each client is served by its own goroutine", "error", err)
			break
		}
		l := &loop{srv: s, poll: p, news: make(chan struct{}, 1)}
		l.mu.drivers = make(map[int64]*driver)
		s.loops = append(s.loops, l)
		s.loopsDone.Go(l.read)
		s.loopsDone.Go(l.answer)
	}
}

// stopLoops stops the event loops. Call it only when no session is left and none can start. It may
// be called more than once.
func (s *Server) stopLoops() {
	s.loopsBegin.Do(func() {}) // prevent a later start
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.loopsEnd:
		return
	default:
	}
	close(s.loopsEnd)
	for _, l := range s.loops {
		if err := l.poll.Close(); err != nil {
			s.opts.Logger.Warn("failed to close the poller", "error", err)
		}
	}
	s.loopsDone.Wait()
}

// assignLoop assigns d to an event loop. It returns false if the connection needs its own goroutine
// instead.
func (s *Server) intoLoop(d *driver) bool {
	var raw syscall.RawConn
	var err error
	switch c := d.conn.(type) {
	case *net.UnixConn:
		raw, err = c.SyscallConn()
	case *net.TCPConn:
		raw, err = c.SyscallConn()
	default:
		return false // TLS, pipes
	}
	if err != nil {
		return false
	}
	s.loopsBegin.Do(s.startLoops)
	if len(s.loops) == 0 {
		return false
	}
	return d.join(s.loops[d.session.info.ID%int64(len(s.loops))], raw) == nil
}

// add starts serving d, unless it has already been closed.
func (l *loop) add(d *driver) {
	d.turn.Lock()
	defer d.turn.Unlock()
	if d.phase == ended {
		return
	}
	id := d.session.info.ID
	l.mu.Lock()
	l.mu.drivers[id] = d
	l.mu.Unlock()
	if err := l.poll.Add(d.raw, id); err != nil {
		l.srv.opts.Logger.Warn("client disconnected: cannot add its socket to the poller", "client", id, "error", err)
		d.end()
	}
}

// timeoutCheckInterval returns how often connections are checked for idle and partial-request
// timeouts.
func (s *Server) tickEvery() time.Duration {
	least := s.opts.PartialTimeout
	if s.opts.IdleTimeout > 0 {
		least = min(least, s.opts.IdleTimeout)
	}
	return max(min(least/8, time.Second), 10*time.Millisecond)
}

// readLoop is the goroutine that handles poller events.
func (l *loop) read() {
	calls := sockio.NewBatch()
	defer calls.Close()
	in, out := newCrowd(calls), newCrowd(calls) // they share calls: one fills only after the other has run
	hear := func(id int64, hangup bool) {
		l.mu.Lock()
		d := l.mu.drivers[id]
		l.mu.Unlock()
		if d != nil {
			d.readable(hangup, in)
		}
	}
	execute := func(d *driver) {
		if d.arrived(out); out.due() {
			out.move((*driver).answered)
		}
	}
	for {
		err := l.poll.Wait(hear)
		in.move(execute)
		out.move((*driver).answered)
		if err != nil {
			select {
			case <-l.srv.loopsEnd:
			default:
				l.srv.opts.Logger.Error("event loop failed; its connections are no longer served", "error", err)
			}
			return
		}
	}
}

// replyLoop is the goroutine that handles Backend results, close requests and timeouts.
func (l *loop) answer() {
	closing := l.srv.ctx.Done()
	tick := grid.NewTicker(l.srv.tickEvery())
	defer tick.Stop()
	calls := sockio.NewBatch()
	defer calls.Close()
	out := newCrowd(calls)
	var list []*driver
	for {
		select {
		case <-l.news:
			l.mu.Lock()
			list, l.mu.posted = l.mu.posted, list[:0]
			l.mu.Unlock()
			for i, d := range list {
				if d.posted(out); out.due() {
					out.move((*driver).answered)
				}
				list[i] = nil
			}
			out.move((*driver).answered)
		case now := <-tick.C:
			for _, d := range l.all() {
				d.overdue(now)
			}
		case <-closing:
			closing = nil
			for _, d := range l.all() {
				d.abandon()
			}
		case <-l.srv.loopsEnd:
			return
		}
	}
}

// post schedules d to be handled by replyLoop.
func (l *loop) post(d *driver) {
	l.mu.Lock()
	l.mu.posted = append(l.mu.posted, d)
	l.mu.Unlock()
	select {
	case l.news <- struct{}{}:
	default:
	}
}

func (l *loop) all() []*driver {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := make([]*driver, 0, len(l.mu.drivers))
	for _, d := range l.mu.drivers {
		all = append(all, d)
	}
	return all
}

func (l *loop) forget(id int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.mu.drivers, id)
}
