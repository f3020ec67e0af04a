package server

import (
	"net"
	"runtime"
	"sync"
	"syscall"
	"time"

	"repld/internal/base/aligntick"
	"repld/internal/base/sockio"
	"repld/internal/base/workers"
)

// eventLoop serves many plain connections with two goroutines. One reads and executes requests, and
// the other sends replies when the Backend has a result. As long as its commands do not block, a
// connection costs no goroutine, no wake-up and no empty read. A connection that must block, or
// whose client does not read its replies, temporarily gets its own goroutine (see
// driver.serveDedicated).
type eventLoop struct {
	srv  *Server
	poll *sockio.Poller
	wake chan struct{} // capacity 1: something was posted

	mu struct {
		sync.Mutex
		drivers map[int64]*driver
		posted  []*driver
	}
}

// maxIdleDedicated is the number of goroutines that wait for a connection to leave its event loop.
const maxIdleDedicated = 128

// startLoops starts GOMAXPROCS/2 event loops, leaving the other processors to the log, the state
// and replication. If no loop can be started, each connection gets a goroutine.
func (s *Server) startLoops() {
	s.dedicated = workers.NewPool(maxIdleDedicated, s.loopsEnd)
	s.cold.drivers = make(chan *driver, coldQueueLen)
	for range max(1, runtime.GOMAXPROCS(0)/2) {
		p, err := sockio.NewPoller()
		if err != nil {
			s.opts.Logger.Warn("cannot start an event loop; without one, each client is served by its own goroutine", "error", err)
			break
		}
		l := &eventLoop{srv: s, poll: p, wake: make(chan struct{}, 1)}
		l.mu.drivers = make(map[int64]*driver)
		s.loops = append(s.loops, l)
		s.loopsDone.Go(l.readLoop)
		s.loopsDone.Go(l.replyLoop)
	}
}

// stopLoops stops the event loops. Call it only when no session is left and none can start. It may
// be called more than once.
func (s *Server) stopLoops() {
	s.loopsOnce.Do(func() {}) // prevent a later start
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
func (s *Server) assignLoop(d *driver) bool {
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
	s.loopsOnce.Do(s.startLoops)
	if len(s.loops) == 0 {
		return false
	}
	return d.attachToLoop(s.loops[d.session.info.ID%int64(len(s.loops))], raw) == nil
}

// add starts serving d, unless it has already been closed.
func (l *eventLoop) add(d *driver) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.phase == phaseClosed {
		return
	}
	id := d.session.info.ID
	l.mu.Lock()
	l.mu.drivers[id] = d
	l.mu.Unlock()
	if err := l.poll.Add(d.raw, id); err != nil {
		l.srv.opts.Logger.Warn("client disconnected: cannot add its socket to the poller", "client", id, "error", err)
		d.closeConnAndSession()
	}
}

// timeoutCheckInterval returns how often connections are checked for idle and partial-request
// timeouts.
func (s *Server) timeoutCheckInterval() time.Duration {
	least := s.opts.PartialTimeout
	if s.opts.IdleTimeout > 0 {
		least = min(least, s.opts.IdleTimeout)
	}
	return max(min(least/8, time.Second), 10*time.Millisecond)
}

// readLoop is the goroutine that handles poller events.
func (l *eventLoop) readLoop() {
	calls := sockio.NewBatch()
	defer calls.Close()
	// They share calls: one fills only after the other has run.
	in, out := newIOBatch(calls), newIOBatch(calls)
	onEvent := func(id int64, hangup bool) {
		l.mu.Lock()
		d := l.mu.drivers[id]
		l.mu.Unlock()
		if d != nil {
			d.onReadable(hangup, in)
		}
	}
	execute := func(d *driver) {
		if d.afterRead(out, len(in.drivers)); out.due(maxIOBatchDelay) {
			out.run((*driver).afterWrite)
		}
	}
	for {
		err := l.poll.Wait(onEvent)
		in.run(execute)
		out.run((*driver).afterWrite)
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
func (l *eventLoop) replyLoop() {
	closing := l.srv.ctx.Done()
	tick := aligntick.NewTicker(l.srv.timeoutCheckInterval())
	defer tick.Stop()
	calls := sockio.NewBatch()
	defer calls.Close()
	out := newIOBatch(calls)
	var list []*driver
	for {
		select {
		case <-l.wake:
			l.mu.Lock()
			list, l.mu.posted = l.mu.posted, list[:0]
			l.mu.Unlock()
			for i, d := range list {
				if d.onPosted(out); out.due(maxIOBatchDelay) {
					out.run((*driver).afterWrite)
				}
				list[i] = nil
			}
			out.run((*driver).afterWrite)
		case now := <-tick.C:
			for _, d := range l.allDrivers() {
				d.checkTimeouts(now)
			}
		case <-closing:
			closing = nil
			for _, d := range l.allDrivers() {
				d.closeOnShutdown()
			}
		case <-l.srv.loopsEnd:
			return
		}
	}
}

// post schedules d to be handled by replyLoop.
func (l *eventLoop) post(d *driver) {
	l.mu.Lock()
	l.mu.posted = append(l.mu.posted, d)
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

func (l *eventLoop) allDrivers() []*driver {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := make([]*driver, 0, len(l.mu.drivers))
	for _, d := range l.mu.drivers {
		all = append(all, d)
	}
	return all
}

func (l *eventLoop) remove(id int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.mu.drivers, id)
}
