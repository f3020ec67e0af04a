package clusterrestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/plural"
	"repld/internal/operate/admin"
	"repld/internal/operate/shardrestore"
	"repld/wal"
)

// planHistory finds the histories and epochs that the copy replaces, and requires consent to the
// loss of local writes. A shard does both when its node starts, and keeps those writes.
func (r *runner) planHistory(ctx context.Context, s *step) error {
	archives := []*archive.Archive{s.copy.Archive}
	if s.Own.URL != "" && s.Own != s.Source {
		if own, err := archive.Open(ctx, s.Own); err == nil {
			archives = append(archives, own)
		} else if !errors.Is(err, archive.ErrNotFound) {
			return fmt.Errorf("open the archive that the restored group would write: %w; "+
				"repair it, or set another archive.url on every data node", err)
		}
	}
	if s.Sharded {
		return nil
	}
	ends := map[string]wal.Position{}
	for _, ar := range archives {
		if err := addEnds(ctx, ar, ends); err != nil {
			return err
		}
	}
	local, unreadable := readLocalCopy(s.Group, ends)
	if err := r.checkConsent(local, unreadable); err != nil {
		return err
	}
	if local.unarchived > 0 {
		r.out.GivenUp[s.Name] = local.unarchived
	}
	s.copy.UsedEpoch = local.epoch
	for _, end := range ends {
		s.copy.UsedEpoch = max(s.copy.UsedEpoch, end.Epoch)
	}
	ends[local.history] = wal.Position{}
	delete(ends, "")
	record := shardrestore.Record{
		Admitted: true, WholeCluster: true, Replaces: slices.Sorted(maps.Keys(ends)),
	}
	s.copy.Files = map[string][]byte{datadir.RestoreRecord: record.Encode()}
	return nil
}

// addEnds adds the last position of an archive under the ids of its histories, or under "".
func addEnds(ctx context.Context, ar *archive.Archive, ends map[string]wal.Position) error {
	owners, ownersErr := ar.Owners(ctx)
	end, endErr := ar.End(ctx)
	backups, err := ar.Backups(ctx)
	if archive.SkipsBackups(err) { // the restore warns of those
		err = nil
	}
	for _, b := range backups {
		if b.Position.Ahead(end) {
			end = b.Position
		}
	}
	if len(owners) == 0 {
		owners = []string{""}
	}
	for _, id := range owners {
		if _, known := ends[id]; !known {
			ends[id] = end
		}
	}
	return cmp.Or(ownersErr, endErr, err)
}

// localCopy describes this machine's data of a group.
type localCopy struct {
	history    string
	epoch      wal.Epoch
	unarchived uint64 // records that may be writes
}

func readLocalCopy(g Group, ends map[string]wal.Position) (c localCopy, err error) {
	dir := filepath.Join(g.Dir, datadir.Groups, g.Name)
	if found, err := durable.Exists(vfs.Default, dir); !found {
		return c, err
	}
	members, err := failover.ReadMembers(vfs.Default, dir)
	if err != nil {
		return c, err
	}
	c.history = members.Cluster.ID
	if members.Epoch == 0 && members.Cluster.Final { // restored, and has never had an active
		return c, nil
	}
	end := ends[c.history]
	count := func(f *wal.Frame) error {
		return f.Each(func(record wal.Record) error {
			if record.Kind.Effects() && (wal.Position{Epoch: f.Epoch, LSN: record.LSN}).Ahead(end) {
				c.unarchived++
			}
			return nil
		})
	}
	dir = filepath.Join(dir, datadir.Log)
	log, err := wal.Verify(vfs.Default, dir, wal.VerifyOptions{OnFrame: count})
	if log.Start.LSN > end.LSN { // those are only in the state
		c.unarchived += uint64(log.Start.LSN - end.LSN)
	}
	c.epoch = max(members.Epoch, log.End.Epoch)
	return c, err
}

func (r *runner) checkConsent(local localCopy, unreadable error) error {
	node := r.Copy.Node
	flags := "--force --give-up " + strings.Join(append(slices.Clip(r.GiveUp), node), ",")
	switch {
	case slices.Contains(r.GiveUp, node):
	case unreadable != nil:
		return admin.RefusedErrorf("the data on %s may have writes that the archive lacks, but cannot "+
			"be read: %v; to lose them, use %s", node, unreadable, flags)
	case local.unarchived > 0:
		return admin.RefusedErrorf("%s has %s that the archive lacks; to keep them, promote this "+
			"node instead (docs/operating/emergency.md); to lose them, use %s",
			node, plural.Count(local.unarchived, "record"), flags)
	}
	return nil
}
