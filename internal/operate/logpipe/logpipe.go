// Package logpipe provides a non-blocking log writer. Without it, a stalled reader of the log would
// block every goroutine that logs.
//
// Lines are queued up to a limit and written in order by one goroutine. Excess lines are dropped
// and counted, and the count is reported when the reader resumes.
package logpipe

import (
	"io"
	"sync"
	"time"
)

const (
	maxQueuedBytes = 1 << 20
	closeTimeout   = 2 * time.Second // how long Close waits for the queue to drain
)

// Pipe is an io.Writer that never blocks and never fails. One call writes one line.
type Pipe struct {
	w       io.Writer
	stopped chan struct{} // closed when everything was written after Close
	onLost  func(lines uint64)

	mu struct {
		sync.Mutex
		wake    sync.Cond
		lines   [][]byte
		bytes   int
		lost    uint64 // total dropped lines
		told    uint64 // dropped lines already reported
		closing bool
		ended   bool // the writer goroutine has exited
	}
}

// New returns a pipe to w. The caller must Close it.
func New(w io.Writer) *Pipe {
	p := &Pipe{w: w, stopped: make(chan struct{}), onLost: func(uint64) {}}
	p.mu.wake.L = &p.mu
	go p.run()
	return p
}

// OnLost sets a function that is called with the number of dropped lines when the reader resumes.
// fn may write to the pipe. OnLost must be called before the first Write.
func (p *Pipe) OnLost(fn func(lines uint64)) { p.onLost = fn }

// Write implements io.Writer.
func (p *Pipe) Write(line []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.bytes+len(line) > maxQueuedBytes || p.mu.ended {
		p.mu.lost++
		return len(line), nil
	}
	p.mu.lines = append(p.mu.lines, append([]byte(nil), line...))
	p.mu.bytes += len(line)
	p.mu.wake.Signal()
	return len(line), nil
}

// Lost returns how many lines were dropped so far.
func (p *Pipe) Lost() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.lost
}

// Close waits up to closeTimeout for the queued lines to be written. Later lines are dropped.
func (p *Pipe) Close() {
	p.mu.Lock()
	p.mu.closing = true
	p.mu.wake.Signal()
	p.mu.Unlock()
	late := time.NewTimer(closeTimeout)
	defer late.Stop()
	select {
	case <-p.stopped:
	case <-late.C:
	}
}

func (p *Pipe) run() {
	defer close(p.stopped)
	for {
		line, lost, ok := p.next()
		if lost > 0 {
			p.onLost(lost)
		}
		if !ok {
			return
		}
		if _, err := p.w.Write(line); err != nil { // the reader is gone
			p.mu.Lock()
			p.mu.lost++
			p.mu.Unlock()
		}
	}
}

// next waits for a line; ok is false after the last one. Once the queue is less than half full,
// lost is the number of dropped lines not yet reported.
func (p *Pipe) next() (line []byte, lost uint64, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.mu.lines) == 0 && !p.mu.closing {
		p.mu.wake.Wait()
	}
	if len(p.mu.lines) == 0 {
		p.mu.ended = true
		return nil, 0, false
	}
	line = p.mu.lines[0]
	p.mu.lines[0] = nil
	p.mu.lines = p.mu.lines[1:]
	p.mu.bytes -= len(line)
	if p.mu.bytes < maxQueuedBytes/2 {
		lost, p.mu.told = p.mu.lost-p.mu.told, p.mu.lost
	}
	return line, lost, true
}
