package redisdir

import (
	"errors"
	"io/fs"
	"path/filepath"

	"repld/internal/base/datadir"
	"repld/internal/base/envelope"
	"repld/wal"
)

// A restore leaves the record in place, although its LSN is then of a history that has ended. The
// number of the envelope [datadir.RedisRestore] is the epoch of the last restore that the record
// allows for. A restore on a stopped node empties that file, because it may leave no new epoch.
var restoreMagic = envelope.Magic{'R', 'R', 'R', '1'}

func (d Dir) restorePath() string { return filepath.Join(d.Data(), datadir.RedisRestore) }

// wasRestored reports whether a restore has replaced the data since the last call of noteRestore.
func (d Dir) wasRestored(n Node) bool {
	noted, err := readDocument(d.restorePath(), restoreMagic, new(struct{}))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return true
	}
	return n.RestoreEpoch != 0 && n.RestoreEpoch != wal.Epoch(noted)
}

// noteRestore stores the record of s, whose LSN must no longer be a position, and then the epoch.
func (d Dir) noteRestore(s survey, epoch wal.Epoch) error {
	if s.anyFile {
		s.record.Files = s.files
		if err := d.commit(s.record); err != nil {
			return err
		}
	}
	return writeDocument(d.restorePath(), restoreMagic, uint64(epoch), struct{}{})
}
