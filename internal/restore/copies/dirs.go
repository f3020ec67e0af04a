package copies

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/group/restore/rules"
)

// Dirs locates the copies of a group.
type Dirs struct {
	FS    vfs.FS
	Group string
	Data  string // the group's data directory
	Shard bool
}

// Home returns the directory that has the ledger and the other copies.
func (d Dirs) Home() string {
	if d.Shard {
		return filepath.Dir(d.Data)
	}
	return d.Data
}

func (d Dirs) named(prefix string) string { return filepath.Join(d.Home(), prefix+d.Group) }

// Ledger returns the file of the [rules.Ledger].
func (d Dirs) Ledger() string { return d.named(rules.LedgerPrefix) }

// Restoring returns the directory in which a copy is built beside a running node.
func (d Dirs) Restoring() string { return d.named(datadir.RestoringPrefix) }

// Restored returns the name that [Dirs.Restoring] gets when it is committed.
func (d Dirs) Restored() string { return d.named(datadir.RestoredPrefix) }

// Replaced returns the directory that keeps the copies which restores have replaced.
func (d Dirs) Replaced() string { return filepath.Join(d.Home(), datadir.Replaced, d.Group) }

// Files returns the directory with the log and the state in the copy dir.
func (d Dirs) Files(dir string) string { return filepath.Join(dir, datadir.Groups, d.Group) }

// Log returns the directory of the log in the copy dir.
func (d Dirs) Log(dir string) string { return filepath.Join(d.Files(dir), datadir.Log) }

// MovedFile returns the file that records that a reshard has moved the group. A restore in place
// must keep it (R28), so it is outside the copy of a shard, and [Dirs.SetAside] takes it out of any
// other.
func (d Dirs) MovedFile() (string, error) {
	outside := d.named(datadir.MovedPrefix)
	if found, err := durable.Exists(d.FS, outside); found || d.Shard || err != nil {
		return outside, err
	}
	return filepath.Join(d.Files(d.Data), datadir.Moved), nil
}

// Members reads the membership record of the copy dir.
func (d Dirs) Members(dir string) (*failover.Members, error) {
	return failover.ReadMembers(d.FS, d.Files(dir))
}

// History returns the history id of the copy dir, or "" if it has none that can be read.
func (d Dirs) History(dir string) string {
	m, err := d.Members(dir)
	if err != nil {
		return ""
	}
	return m.Cluster.ID
}

// Record reads the record of the copy dir, and returns its state. A copy that release 0.5.0 has
// admitted without a seal is only a request until it has served.
func (d Dirs) Record(dir string) (rules.Record, rules.State, error) {
	r, err := rules.ReadRecord(d.FS, dir)
	if err == nil && r.Basis != nil {
		r, err = d.convertUnused(dir, r)
	}
	return r, r.State(d.History(dir)), err
}

func (d Dirs) convertUnused(dir string, r rules.Record) (rules.Record, error) {
	m, err := d.Members(dir)
	if err != nil || m.Epoch > 0 || slices.Contains(r.Replaces, m.Cluster.ID) {
		return r, err
	}
	log, err := d.ReadLog(dir, nil)
	if err != nil || log.End.LSN == 0 || log.End.Epoch >= r.Basis.End.Epoch+rules.EpochGap {
		return r, err
	}
	return r.AsRequest(log.End.LSN), nil
}

// Aside returns the copies that restores have moved away.
func (d Dirs) Aside() (dirs []string, err error) {
	parent := filepath.Dir(d.Data)
	for dir, prefix := range map[string]string{
		d.Replaced(): "",
		d.Data:       datadir.AsidePrefix,
		parent:       filepath.Base(d.Data) + "." + datadir.AsidePrefix,
	} {
		names, err := d.FS.List(dir)
		private := dir == parent && errors.Is(err, fs.ErrPermission)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !private {
			return nil, err
		}
		for _, name := range names {
			if strings.HasPrefix(name, prefix) {
				dirs = append(dirs, filepath.Join(dir, name))
			}
		}
	}
	slices.Sort(dirs)
	return dirs, nil
}
