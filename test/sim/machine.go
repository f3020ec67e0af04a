package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"repld/test/support/faultfs"
)

// machine is a [host] or the [witness], as far as an outage treats them alike. Each powerOff and
// shutDown keeps it down until a matching powerOn.
type machine interface {
	powerOff(faultfs.Policy)
	shutDown()
	powerOn()
	// exchangeDisk replaces the disk of a machine that is down, and returns the former one.
	exchangeDisk(*faultfs.Disk) *faultfs.Disk
	// hasAlarm reports whether the node runs, and one of its alarms contains text.
	hasAlarm(text string) bool
	// expectDiskFailure returns the file system of the running process, which may then exit because
	// of it. No other process starts until powerOn.
	expectDiskFailure() *faultfs.FS
}

func (l *simulation) machine(node string) machine {
	if node == witnessName {
		return l.witness
	}
	return l.host(node)
}

// host returns the host of a data node, or nil.
func (l *simulation) host(node string) *host {
	if i := slices.IndexFunc(l.hosts, func(h *host) bool { return h.name == node }); i >= 0 {
		return l.hosts[i]
	}
	return nil
}

// startAll starts every node that nothing keeps down, as a supervisor would.
func (l *simulation) startAll() {
	for _, h := range l.hosts {
		h.start()
	}
	if l.witness != nil {
		l.witness.start()
	}
}

// awaitStart waits until a start in progress has succeeded or failed.
func (h *host) awaitStart() {
	for h.is(func() bool { return h.starting }) {
		time.Sleep(10 * time.Millisecond)
	}
}

func (h *host) is(condition func() bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return condition()
}

func (h *host) powerOff(policy faultfs.Policy) {
	h.keepDown(true)
	h.awaitStart()
	h.kill(policy)
}

func (h *host) shutDown() {
	h.keepDown(true)
	h.awaitStart()
	if err := h.stop(); err != nil {
		h.l.log.logf("a clean stop of %s: %v", h.name, err)
	}
	for h.running() != nil {
		time.Sleep(10 * time.Millisecond)
	}
}

func (h *host) powerOn() {
	h.keepDown(false)
	h.start()
}

func (h *host) exchangeDisk(next *faultfs.Disk) (former *faultfs.Disk) {
	h.mu.Lock()
	defer h.mu.Unlock()
	former, h.disk = h.disk, next
	h.disk.SetCapacity(h.capacity)
	h.corrupted = false
	h.incarnation++
	return former
}

func (h *host) hasAlarm(text string) bool {
	p := h.running()
	return p != nil && p.hasAlarm(text)
}

func (w *witness) hasAlarm(text string) bool {
	w.mu.Lock()
	p := w.proc
	w.mu.Unlock()
	return p != nil && strings.Contains(fmt.Sprint(p.status().Alarms), text)
}

func (w *witness) powerOff(policy faultfs.Policy) {
	w.keepDown(1)
	w.kill(policy)
}

func (w *witness) powerOn() {
	w.keepDown(-1)
	w.start()
}

func (w *witness) exchangeDisk(next *faultfs.Disk) (former *faultfs.Disk) {
	w.mu.Lock()
	defer w.mu.Unlock()
	former, w.disk = w.disk, next
	w.incarnation++
	return former
}

func (h *host) expectDiskFailure() *faultfs.FS {
	h.keepDown(true)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.proc.stuck = true
	return h.proc.fs
}

func (w *witness) expectDiskFailure() *faultfs.FS {
	w.keepDown(1)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.proc.mayExit = true
	return w.proc.fs
}
