package sim

import (
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"repld/wal"
)

// checkDiverged checks that every record discarded by a promotion with data loss is in some node's
// diverged/ directory (R9). It skips runs with a lost or corrupted disk, and runs in which trimming
// hid part of the history.
func (l *simulation) checkDiverged() {
	l.facts.mu.Lock()
	lost, vague := l.facts.discarded, l.facts.hasGap
	l.facts.mu.Unlock()
	l.mu.Lock()
	wiped := l.stats.Kinds[Wipe] > 0
	l.mu.Unlock()
	if len(lost) == 0 || vague || wiped || l.anyCorrupted() || l.facts.err() != nil {
		return
	}
	saved := map[uint64]bool{}
	for _, h := range l.hosts {
		if h.hasQuarantinedState() || h.is(func() bool { return h.incarnation > 0 }) {
			return
		}
		if err := h.eachDiverged(func(x wal.Record) { saved[recordHash(x)] = true }); err != nil {
			l.facts.fail("R9", "what %s has set aside cannot be read: %v", h.name, err)
			return
		}
	}
	for _, s := range lost {
		if s.value != "" && !saved[s.record] {
			l.facts.fail("R9", "the write of %.20q in epoch %d was committed and given up, and no node has kept it", s.value, s.epoch)
			return
		}
	}
	l.count(func(s *Stats) { s.Discarded = len(lost) })
}

// hasQuarantinedState reports whether the node has set its state aside, because its log had been
// trimmed beyond the point of divergence.
func (h *host) hasQuarantinedState() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.ContainsFunc(h.disk.Files(), func(f string) bool { return strings.Contains(f, "/diverged/") && isPebbleDir(path.Dir(f)) })
}

// eachDiverged calls fn for each record that the node has quarantined.
func (h *host) eachDiverged(fn func(wal.Record)) error {
	p := h.running()
	if p == nil {
		return errors.New("it does not run")
	}
	all, err := wal.ListDiverged(p.fs, "data/groups/default/diverged")
	for _, d := range all {
		r, openErr := wal.OpenDiverged(p.fs, d.Path)
		if openErr != nil {
			return openErr
		}
		err = errors.Join(err, eachRecord(r, fn), r.Close())
	}
	return err
}

func eachRecord(r *wal.DivergedReader, fn func(wal.Record)) error {
	for {
		f, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = f.Each(func(x wal.Record) error {
				fn(x)
				return nil
			})
		}
		if err != nil {
			return fmt.Errorf("frame: %w", err)
		}
	}
}
