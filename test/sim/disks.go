package sim

import (
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"time"

	"repld/test/support/faultfs"
)

// Parameters of a healthy disk.
const (
	diskBytes      = 64 << 20
	activeSegments = 3 // segments that a running process writes to, or has written just now
)

// fill leaves a host's disk with little free space, but at least the given bytes (D5). The reserve
// file takes no space on this disk, so they also stand for what its removal frees.
func (h *host) fill(r *rand.Rand, least int64) (undo func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.full++
	h.capacity = h.disk.Used() + least + r.Int64N(h.l.c.Reserve/4-least)
	h.disk.SetCapacity(h.capacity)
	if h.proc != nil {
		h.proc.delayDiskFullErrors()
	}
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.full--; h.full == 0 {
			h.capacity = diskBytes
			h.disk.SetCapacity(h.capacity)
		}
	}
}

// delayDiskFullErrors delays failed writes to sstables. Pebble retries a failed flush immediately,
// and without a delay that loop would stop simulated time.
func (p *process) delayDiskFullErrors() {
	p.fs.Add(faultfs.Rule{Ops: []faultfs.Kind{faultfs.OpWrite, faultfs.OpSync}, Path: "state/*.sst", Fault: func(c *faultfs.Call) (int, error) {
		n, err := c.Do()
		if err != nil {
			<-time.After(10 * time.Millisecond)
		}
		return n, err
	}})
}

// exemptManifest lets Pebble's MANIFEST grow on a full disk, as if it used the root reserve.
// Otherwise internal/kv halts Pebble with its locks held (see the tests of package kv), and a
// goroutine waiting for one of them would stop simulated time.
func (p *process) exemptManifest(disk *faultfs.Disk) {
	p.fs.Add(faultfs.Rule{Ops: []faultfs.Kind{faultfs.OpWrite}, Path: "state/MANIFEST*", Fault: func(c *faultfs.Call) (int, error) {
		p.h.mu.Lock()
		defer p.h.mu.Unlock()
		disk.SetCapacity(0)
		defer disk.SetCapacity(p.h.capacity)
		return c.Do()
	}})
}

// isDiskFull reports whether err was caused by a full disk, which is a valid reason to exit or fail
// to start.
func isDiskFull(err error) bool { return strings.Contains(err.Error(), "no space left") }

// awaitRead delays a write that needs data from the disk, so that other writes and role changes
// happen before it is restarted (R22).
func (p *process) awaitRead() {
	d := time.Millisecond
	if p.slowReads.Load() > 0 {
		d = 300 * time.Millisecond
	}
	select {
	case <-time.After(d):
	case <-p.released:
	}
}

// stallSyncs blocks all log syncs for d or until the process exits (D17). A process exits by itself
// if the stall exceeds its limit.
func (p *process) stallSyncs(d time.Duration) {
	end := time.Now().Add(d)
	a := p.fs.Add(faultfs.Rule{Ops: []faultfs.Kind{faultfs.OpSync}, Path: "wal/*.seg", Fault: func(c *faultfs.Call) (int, error) {
		t := time.NewTimer(time.Until(end))
		defer t.Stop()
		select {
		case <-t.C:
		case <-p.released:
		}
		return c.Do()
	}})
	p.h.mu.Lock()
	p.stuck = true
	p.h.mu.Unlock()
	p.h.l.after(d, a.Stop)
}

// flipBit flips one bit in a log or state file and reports whether it found such a file (D8, D9).
// In a running process it skips the newest segments, from which the probe reads committed frames.
func (h *host) flipBit(r *rand.Rand, runs bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	var files, segments []string
	for _, f := range h.disk.Files() {
		switch dir := path.Base(path.Dir(f)); {
		case dir == "wal" && strings.HasSuffix(f, ".seg"):
			segments = append(segments, f)
		case dir == "state" && strings.HasSuffix(f, ".sst"):
			files = append(files, f)
		}
	}
	slices.Sort(segments)
	if runs {
		segments = segments[:max(0, len(segments)-activeSegments)]
	}
	files = append(files, segments...)
	if len(files) == 0 {
		return false
	}
	f := files[r.IntN(len(files))]
	info, err := h.disk.Stat(f)
	if err != nil || info.Size() == 0 {
		return false
	}
	h.corrupted = true
	bit := r.Int64N(8 * info.Size())
	h.disk.Flip(f, bit)
	h.l.log.logf("bit %d of %s on %s is wrong now", bit, f, h.name)
	return true
}

// tearLastWrite powers the host off, and damages the end of its last unsynced write to the log.
// Recovery cannot tell that from the corruption of a durable record (R8).
func (h *host) tearLastWrite() {
	h.mu.Lock()
	writes := slices.DeleteFunc(h.disk.Unsynced(h.disk.Clock().Now()), func(op faultfs.Op) bool {
		return op.Kind != faultfs.OpWrite || !strings.HasSuffix(op.Path, ".seg")
	})
	running := h.proc != nil
	h.mu.Unlock()
	h.powerOff(faultfs.Everything())
	if running && len(writes) > 0 {
		last := writes[len(writes)-1]
		h.mu.Lock()
		defer h.mu.Unlock()
		h.disk.Flip(last.Path, 8*(last.Offset+int64(last.Length)-1))
	}
}

// anyCorrupted reports whether a bit was flipped on any node's disk.
func (l *simulation) anyCorrupted() bool {
	for _, h := range l.hosts {
		h.mu.Lock()
		rotten := h.corrupted
		h.mu.Unlock()
		if rotten {
			return true
		}
	}
	return false
}

// injectBitFlip corrupts a node's disk only if all other nodes are healthy and have its data,
// because R1 covers one disk at a time.
func (l *simulation) injectBitFlip(h *host, e Event, r *rand.Rand, done func()) {
	if l.c.K == 0 || l.c.Shrink || h.isRemoved() || len(l.others(h)) == 0 || l.unhealthy(true) != "" {
		done()
		return
	}
	if e.Arg > 0 {
		h.flipBit(r, true)
		l.after(e.For, done)
		return
	}
	h.keepDown(true)
	if h.kill(faultfs.Everything()) {
		h.flipBit(r, false)
	}
	l.after(e.For, func() {
		h.keepDown(false)
		done()
		h.start()
	})
}

// replaceCorruptDisk replaces the disk of a node that failed to start, as an operator would (R8,
// R11). It returns false if the disk was never corrupted.
func (h *host) replaceCorruptDisk(err error) bool {
	h.mu.Lock()
	rotten := h.corrupted
	h.mu.Unlock()
	if !rotten {
		return false
	}
	h.l.log.logf("%s does not start with a damaged disk: %v", h.name, err)
	h.l.count(func(s *Stats) { s.Replaced++ })
	h.exchangeDisk(faultfs.NewDisk())
	h.keepDown(true)
	h.l.goroutines.Go(func() {
		for !h.l.stopping() && !h.l.othersAgree(h) {
			h.l.sleep(100 * time.Millisecond)
		}
		h.keepDown(false)
		h.start()
	})
	return true
}
