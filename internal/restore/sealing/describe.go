package sealing

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/kv"
	"repld/internal/restore/rules"
	"repld/wal"
)

// question is the request of callAsk.
type question struct {
	Seal   *rules.Seal `json:"seal,omitempty"` // nil in a preview
	Source []string    `json:"source,omitempty"`
}

// answer describes the group on this node. With a seal, the description holds until that is lifted.
func (s *Shard) answer(ctx context.Context, q question) (a rules.Answer, err error) {
	if q.Seal == nil {
		open := s.o.Directory.OpenCopy(s.o.Group)
		a.Serving = open.Serving
		a.Copies = []rules.Copy{{
			History: s.HistoryOf(s.o.DataDir), HasData: open.HasData, End: wal.Position{LSN: open.Applied},
		}}
	} else {
		seal := func(l rules.Ledger) rules.Ledger { return l.Seal(*q.Seal) }
		if err := s.updateLedger(seal); err != nil {
			return a, err
		}
		if err := s.acquire(ctx); err != nil {
			return a, fmt.Errorf("the group has not closed: %w", err)
		}
		defer s.Leave()
		if err := s.readCopies(&a, q.Source); err != nil {
			a.Unreadable = err.Error()
		}
	}
	l, err := s.ledger()
	a.Seals, a.Attempts = l.Seals, l.Attempts()
	a.Members = s.o.Directory.LastMembers(s.o.Group)
	return a, err
}

// readCopies adds the closed group to a, and the copies of source that have been moved aside.
func (s *Shard) readCopies(a *rules.Answer, source []string) error {
	aside, failure := s.asideDirs()
	for _, dir := range append([]string{s.o.DataDir, s.o.RestoredDir}, aside...) {
		c := rules.Copy{History: s.HistoryOf(dir)}
		if slices.Contains(aside, dir) {
			c.Aside = dir
		}
		record, err := rules.ReadRecord(vfs.Default, dir)
		hasServed := err != nil || record.Admitted
		if hasServed {
			a.Epoch = max(a.Epoch, readEpoch(s.groupDir(dir)))
		}
		if c.Aside != "" && !slices.Contains(source, c.History) {
			continue
		}
		if hasServed {
			c.End, c.HasData, err = readClosedCopy(s.groupDir(dir))
			failure = errors.Join(failure, err)
		}
		a.Epoch = max(a.Epoch, c.End.Epoch)
		a.Copies = append(a.Copies, c)
	}
	return failure
}

// asideDirs returns the data directories that restores have moved away.
func (s *Shard) asideDirs() (dirs []string, err error) {
	data := s.o.DataDir
	for parent, prefix := range map[string]string{
		s.o.ReplacedDir: "", filepath.Dir(data): filepath.Base(data) + "." + datadir.AsidePrefix,
		data: datadir.AsidePrefix,
	} {
		entries, err := os.ReadDir(parent)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), prefix) {
				dirs = append(dirs, filepath.Join(parent, e.Name()))
			}
		}
	}
	return dirs, nil
}

// HistoryOf returns the history id of the copy in dir, or "" if it has none that can be read.
func (s *Shard) HistoryOf(dir string) string { return historyOf(dir, s.o.Group) }

func historyOf(dir, group string) string {
	m, err := failover.ReadMembers(vfs.Default, filepath.Join(dir, datadir.Groups, group))
	if err != nil {
		return ""
	}
	return m.Cluster.ID
}

// readEpoch returns the epoch of a closed group, or 0. The log has all epochs that had writes.
func readEpoch(dir string) wal.Epoch {
	slots, _, err := failover.OpenSlots(failover.StateFileOptions{FS: vfs.Default, Dir: dir})
	if err != nil {
		return 0
	}
	defer slots.Close()
	return slots.State().Epoch()
}

// readClosedCopy returns the last record of a closed group. A group accepts no key before it has a
// slot record, so it has data unless neither its state nor its log can contain one.
func readClosedCopy(dir string) (end wal.Position, hasData bool, err error) {
	state, log := filepath.Join(dir, datadir.State), filepath.Join(dir, datadir.Log)
	hasLog, err := durable.Exists(vfs.Default, log)
	var report wal.Report
	if hasLog {
		report, err = wal.Verify(vfs.Default, log, wal.VerifyOptions{OnFrame: func(f *wal.Frame) error {
			hasData = hasData || mayHaveSlotRecord(f)
			return nil
		}})
	}
	if err != nil {
		return end, false, err
	}
	applied, stateHasData, err := readClosedState(state)
	switch {
	case err != nil && report.End.LSN == 0:
		return end, false, err
	case applied.Ahead(report.End):
		report.End = applied
	}
	// The state is built from the log, so a damaged one hides no later record.
	return report.End, hasData || stateHasData || report.Start.LSN > applied.LSN, nil
}

func mayHaveSlotRecord(f *wal.Frame) (found bool) {
	err := f.Each(func(r wal.Record) error {
		found = found || bytes.Contains(r.Payload, []byte(rules.SlotsSetting))
		return nil
	})
	return found || err != nil
}

func readClosedState(dir string) (applied wal.Position, hasData bool, err error) {
	if found, err := durable.Exists(vfs.Default, dir); !found {
		return applied, false, err
	}
	if hasData, err = kv.HasKeysOrSetting(vfs.Default, dir, rules.SlotsSetting); err != nil {
		return applied, false, err
	}
	applied, err = kv.ReadPosition(vfs.Default, dir)
	return applied, hasData, err
}
