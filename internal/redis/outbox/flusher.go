package outbox

import "sync"

// Flusher makes the first attempt to send each of many queues, on one goroutine. A message to
// subscribers who keep up thus costs each of them a write, but no goroutine and no timer. It never
// waits for a client: each [Queue] sends whatever its socket does not take at once.
//
// The goroutine runs only while queues wait for it. The zero value is ready to use.
type Flusher struct {
	mu struct {
		sync.Mutex          // locked after that of a queue
		waiting    []*Queue // each at most once
		spare      []*Queue // empty; the next value of waiting
		running    bool
	}
}

// maxFlushed is the size in bytes of the largest chunk that a [Flusher] sends. Copying a larger one
// would delay the other clients.
const maxFlushed = 32 << 10

func (f *Flusher) add(u *Queue) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.waiting = append(f.mu.waiting, u)
	if !f.mu.running {
		f.mu.running = true
		go f.run()
	}
}

func (f *Flusher) run() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for len(f.mu.waiting) > 0 {
		queues := f.mu.waiting
		f.mu.waiting = f.mu.spare
		f.mu.Unlock()
		for _, u := range queues {
			u.flush()
		}
		clear(queues)
		f.mu.Lock()
		f.mu.spare = queues[:0]
	}
	f.mu.running = false
}
