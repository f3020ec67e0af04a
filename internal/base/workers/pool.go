package workers

import "sync/atomic"

// Pool reuses goroutines for short tasks with deep calls, for which a new goroutine would spend
// much of its time growing its stack. A task never waits for another.
type Pool struct {
	tasks   chan func()
	stop    <-chan struct{}
	idle    atomic.Int64
	maxIdle int64
}

// NewPool returns a pool that keeps up to maxIdle idle goroutines until stop is closed.
func NewPool(maxIdle int64, stop <-chan struct{}) *Pool {
	return &Pool{tasks: make(chan func()), stop: stop, maxIdle: maxIdle}
}

// Go runs task on an idle goroutine or, if there is none, on a new one.
func (p *Pool) Go(task func()) {
	select {
	case p.tasks <- task:
	default:
		go p.work(task)
	}
}

func (p *Pool) work(task func()) {
	for ; task != nil; task = p.next() {
		task()
	}
}

// next waits for a task. It returns nil if the goroutine should exit.
func (p *Pool) next() func() {
	defer p.idle.Add(-1)
	if p.idle.Add(1) > p.maxIdle {
		return nil
	}
	select {
	case task := <-p.tasks:
		return task
	case <-p.stop:
		return nil
	}
}
