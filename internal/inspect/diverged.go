package inspect

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/group/salvage"
	"repld/internal/operate/admin"
	"repld/wal"
)

// ListDiverged lists the quarantined log suffixes in a data directory (R9), of one group or, if
// that is empty, of all.
func ListDiverged(dir, group string) ([]admin.DivergedSuffix, error) {
	groups, err := GroupDirs(dir, group)
	if err != nil {
		return nil, err
	}
	out := []admin.DivergedSuffix{}
	for _, g := range groups {
		all, err := salvage.ListQuarantined(vfs.Default, filepath.Join(g, datadir.Diverged), "")
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		out = append(out, all...)
	}
	return out, nil
}

// KeptByCut returns the last record of a suffix that is still in the history, or 0 if there is
// none. A point-in-time promotion quarantines whole frames, and writes the records before its
// target again.
func KeptByCut(d admin.DivergedSuffix) (last wal.LSN, err error) {
	errDone := errors.New("done")
	onFrame := func(f *wal.Frame) error {
		if f.First <= d.From.LSN {
			return nil
		}
		return f.Each(func(r wal.Record) error {
			var start wal.EpochStart
			if r.Kind == wal.KindEpochStart && json.Unmarshal(r.Payload, &start) == nil && start.Previous == d.From {
				last = start.CutAt
			}
			return errDone
		})
	}
	_, err = wal.Verify(vfs.Default, filepath.Join(d.Path, "..", "..", datadir.Log), wal.VerifyOptions{OnFrame: onFrame})
	if errors.Is(err, errDone) {
		err = nil
	}
	return last, err
}
