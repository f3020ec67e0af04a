package conn

import (
	"sync"

	"repld/internal/base/aligntick"
	"repld/internal/base/sockio"
	"repld/internal/redis/ending"
	"repld/internal/redis/outbox"
)

// eventLoop serves many connections with two goroutines. One reads and executes requests, and
// the other sends replies when the Backend has a result. As long as its commands do not block, a
// connection costs no goroutine, no wake-up and no empty read. A connection that must block, or
// whose client does not read its replies, temporarily gets its own goroutine (see
// Conn.serveDedicated).
type eventLoop struct {
	sched *Scheduler
	poll  *sockio.Poller
	wake  chan struct{} // capacity 1: something was posted
	// flusher sends the output queues of the connections, such as the messages for subscribers.
	flusher outbox.Flusher

	mu struct {
		sync.Mutex
		conns  map[int64]*Conn
		posted []*Conn
	}
}

// add starts serving c.
func (l *eventLoop) add(c *Conn, onClose func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.onClose = onClose
	c.phase = phaseIdle
	if !c.end.Allows(ending.Start) {
		c.closeConnAndSession()
		return
	}
	id := c.client.ID
	l.mu.Lock()
	l.mu.conns[id] = c
	l.mu.Unlock()
	if err := l.poll.Add(c.raw, id); err != nil {
		l.sched.opts.Logger.Warn("client disconnected: cannot add its socket to the poller", "client", id, "error", err)
		c.closeConnAndSession()
	} else if c.tls != nil {
		c.ready = true // the handshake may have read the first request
		l.post(c)
	}
}

// readLoop is the goroutine that handles poller events.
func (l *eventLoop) readLoop() {
	calls := sockio.NewBatch()
	defer calls.Close()
	// They share calls: one fills only after the other has run.
	in, out := newIOBatch(calls), newIOBatch(calls)
	onEvent := func(id int64, hangup bool) {
		l.mu.Lock()
		c := l.mu.conns[id]
		l.mu.Unlock()
		if c != nil {
			c.onReadable(hangup, in)
		}
	}
	execute := func(c *Conn) {
		if c.afterRead(out, len(in.conns)); out.due(maxIOBatchDelay) {
			out.run((*Conn).afterWrite)
		}
	}
	for {
		err := l.poll.Wait(onEvent)
		in.run(execute)
		out.run((*Conn).afterWrite)
		if err != nil {
			select {
			case <-l.sched.loopsEnd:
			default:
				l.sched.opts.Logger.Error("event loop failed; its connections are no longer served", "error", err)
			}
			return
		}
	}
}

// replyLoop is the goroutine that handles Backend results, close requests and timeouts.
func (l *eventLoop) replyLoop() {
	closing := l.sched.ctx.Done()
	tick := aligntick.NewTicker(l.sched.timeoutCheckInterval())
	defer tick.Stop()
	calls := sockio.NewBatch()
	defer calls.Close()
	out := newIOBatch(calls)
	var list []*Conn
	for {
		select {
		case <-l.wake:
			l.mu.Lock()
			list, l.mu.posted = l.mu.posted, list[:0]
			l.mu.Unlock()
			for i, c := range list {
				if c.onPosted(out, len(list)); out.due(maxIOBatchDelay) {
					out.run((*Conn).afterWrite)
				}
				list[i] = nil
			}
			out.run((*Conn).afterWrite)
		case now := <-tick.C:
			for _, c := range l.allConns() {
				c.checkTimeouts(now)
			}
		case <-closing:
			closing = nil
			for _, c := range l.allConns() {
				c.closeOnShutdown()
			}
		case <-l.sched.loopsEnd:
			return
		}
	}
}

// post schedules c to be handled by replyLoop.
func (l *eventLoop) post(c *Conn) {
	l.mu.Lock()
	l.mu.posted = append(l.mu.posted, c)
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

func (l *eventLoop) allConns() []*Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := make([]*Conn, 0, len(l.mu.conns))
	for _, c := range l.mu.conns {
		all = append(all, c)
	}
	return all
}

func (l *eventLoop) remove(id int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.mu.conns, id)
}
