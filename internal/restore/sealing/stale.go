package sealing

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
	"repld/internal/restore/builder"
	"repld/internal/restore/rules"
)

// CheckCurrent refuses the copy of a whole-cluster restore in dir if it has never served, and its
// source has archived more since it was built (R31). A shard appends those records instead.
func CheckCurrent(ctx context.Context, own archive.Options, dir string) error {
	record, err := rules.ReadRecord(vfs.Default, dir)
	if err != nil || record.Basis.IsZero() || own.URL == "" {
		return nil // opening the node reports the error
	}
	members, err := failover.ReadMembers(vfs.Default, filepath.Join(dir, datadir.Groups, own.Group))
	if err != nil || members.Epoch > 0 || members.Cluster.ID == "" {
		return err
	}
	var now rules.Basis
	ar, err := archive.Open(ctx, own)
	if err == nil {
		now, err = builder.BasisOf(ctx, ar)
	}
	switch {
	case err != nil && !errors.Is(err, archive.ErrNotFound):
		return fmt.Errorf("compare the restored data with the archive: %w; repair it, or set "+
			"another archive.url on every data node", err)
	case !slices.Equal(now.Histories, record.Basis.Histories): // the operator has named another
		return nil
	}
	return record.Basis.Covers(now, "this node")
}
