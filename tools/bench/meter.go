package main

import (
	"sync"
	"time"

	"repld/test/support/proc"
)

// meter measures the resources of servers that are stopped and started meanwhile.
type meter struct {
	all      []*process
	cpuTaken float64

	mu struct {
		sync.Mutex
		peak int64
	}
}

// watch adds a process. Its peak is read repeatedly, because the kernel forgets it at the exit.
func (m *meter) watch(started *proc.Process) {
	p := &process{Process: started}
	m.all = append(m.all, p)
	go func() {
		for p.Alive() {
			m.mu.Lock()
			m.readPeakLocked(p)
			m.mu.Unlock()
			time.Sleep(50 * time.Millisecond)
		}
	}()
}

func (m *meter) readPeakLocked(p *process) {
	m.mu.peak = max(m.mu.peak, procField(p.PID(), "status", "VmHWM:")<<10)
}

// take returns the processor time of all processes, and the most resident bytes of any one, since
// its last call.
func (m *meter) take() (cpuSeconds float64, peak int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	total := 0.0
	for _, p := range m.all {
		if exit := p.State(); exit != nil {
			total += (exit.UserTime() + exit.SystemTime()).Seconds()
			continue
		}
		total += cpuOf(p.PID())
		m.readPeakLocked(p)
		_ = p.resetPeak() // otherwise later peaks include this one
	}
	cpuSeconds, m.cpuTaken = total-m.cpuTaken, total
	peak, m.mu.peak = m.mu.peak, 0
	return cpuSeconds, peak
}
