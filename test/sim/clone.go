package sim

import (
	"context"
	"time"

	"repld/internal/node"
	"repld/test/support/faultfs"
	"repld/wal"
)

// clone runs a copy of a machine, with the same name, disk and certificates, alongside the
// original. The copy can reach the other nodes, but they still dial the original. It must never
// serve or commit (R2, R11).
func (l *simulation) clone(h *host, d time.Duration) {
	if l.activeFaultKinds() > 1 || h.isRemoved() || l.anyCorrupted() || len(l.others(h)) == 0 || l.unhealthy(false) != "" {
		return
	}
	l.sleep(5 * time.Second) // peers need a session with the original to detect the copy
	if l.unhealthy(false) != "" {
		return
	}
	h.mu.Lock()
	disk := h.disk.Crash(h.disk.Clock().Now(), faultfs.Everything())
	h.mu.Unlock()
	p := &process{h: h, fs: faultfs.New(disk, 1), net: l.net.Attach(h.name + "'")}
	o := h.options(p)
	o.Observer, o.Logger = cloneObserver{h}, o.Logger.With("clone", true)
	var err error
	if p.node, err = node.Open(o); err != nil {
		l.facts.fail("R8", "a copy of %s does not start: %v", h.name, err)
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	l.goroutines.Go(func() { _ = p.node.Run(ctx) })
	l.sleep(d)
	for _, other := range l.others(h) {
		if q := other.running(); q != nil && q.hasAlarm("two processes claim to be node "+h.name) {
			l.count(func(s *Stats) { s.Clones++ })
			break
		}
	}
	p.net.Close()
}

// cloneObserver fails the run if a clone commits or serves.
type cloneObserver struct{ *host }

func (t cloneObserver) Committed(epoch wal.Epoch, _ *wal.Log, lsn wal.LSN) {
	t.l.facts.fail("R2", "a clone of %s commits LSN %d in epoch %d", t.name, lsn, epoch)
}

func (t cloneObserver) Opened(epoch wal.Epoch, _ *wal.Log) {
	t.l.facts.fail("R2", "a clone of %s serves in epoch %d", t.name, epoch)
}

func (cloneObserver) Applied(wal.Position, []*wal.Frame) {}
