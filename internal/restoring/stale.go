package restoring

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/operate/shardrestore"
	"repld/wal"
)

// CheckCurrent refuses the copy of a whole-cluster restore in dir if it has never served, and its
// source has archived more since it was built (R31). A shard appends those records instead.
func CheckCurrent(ctx context.Context, own archive.Options, dir string) error {
	record, err := shardrestore.ReadRecord(vfs.Default, dir)
	if err != nil || record.Source == nil || own.URL == "" {
		return nil // opening the node reports the error
	}
	members, err := failover.ReadMembers(vfs.Default, filepath.Join(dir, datadir.Groups, own.Group))
	if err != nil || members.Epoch > 0 {
		return err
	}
	switch end, err := endOf(ctx, own, record.Source); {
	case errors.Is(err, archive.ErrNotFound):
	case err != nil:
		return fmt.Errorf("compare the restored data with the archive: %w; repair it, or set "+
			"another archive.url on every data node", err)
	case end.Ahead(record.SourceEnd):
		return fmt.Errorf("the archive has grown from LSN %d to %d since %s was restored; stop all "+
			"nodes, and repeat replctl restore --whole-cluster --force from archive.url on every machine",
			record.SourceEnd.LSN, end.LSN, dir)
	}
	return nil
}

// endOf returns the last position of an archive, or zero if it has none of the histories.
func endOf(ctx context.Context, o archive.Options, histories []string) (wal.Position, error) {
	ar, err := archive.Open(ctx, o)
	if err != nil {
		return wal.Position{}, err
	}
	owners, err := ar.Owners(ctx)
	if err != nil || (len(owners) > 0 && !slices.Contains(histories, owners[0])) {
		return wal.Position{}, err
	}
	return ar.Latest(ctx)
}
