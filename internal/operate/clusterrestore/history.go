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
	"repld/internal/archive/restore"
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
	if s.Sharded && !r.Joined {
		return nil
	}
	ends := map[string]wal.Position{}
	for _, ar := range slices.Backward(archives) { // the source comes last, and prevails
		var err error
		if s.source, s.sourceEnd, err = describe(ctx, ar); err != nil {
			return err
		}
		for _, id := range s.source {
			ends[id] = s.sourceEnd
		}
		s.copy.UsedEpoch = max(s.copy.UsedEpoch, s.sourceEnd.Epoch)
	}
	local, unreadable := readLocalCopy(s.Group, ends)
	if s.Sharded {
		return checkJoinedCopy(s.Dir, local, unreadable)
	}
	if err := r.checkConsent(local, unreadable); err != nil {
		return err
	}
	if local.unarchived > 0 {
		r.out.GivenUp[s.Name] = local.unarchived
	}
	s.copy.UsedEpoch = max(s.copy.UsedEpoch, local.epoch)
	ends[local.history] = wal.Position{}
	delete(ends, "")
	s.record = shardrestore.Record{
		Admitted: true, WholeCluster: true, Replaces: slices.Sorted(maps.Keys(ends)),
	}
	s.copy.Files = map[string][]byte{datadir.RestoreRecord: s.record.Encode()}
	return nil
}

// recordEnd has the node check at its start that the archive has not grown, if the copy was meant
// to have all of it. Survivors may run between the commands on two machines.
func (s step) recordEnd(copied restore.Result) {
	c := s.copy
	reachedTarget := c.ToLSN != 0 || c.Epoch != 0 || (!c.ToTime.IsZero() && copied.Ends.IsZero())
	if !s.Sharded && !reachedTarget {
		s.record.Source, s.record.SourceEnd = s.source, s.sourceEnd
		c.Files[datadir.RestoreRecord] = s.record.Encode()
	}
}

// checkJoinedCopy refuses writes of a shard that its restored node could not recover, because it
// copies records only from the machines in its configuration.
func checkJoinedCopy(dir string, local localCopy, unreadable error) error {
	if local.unarchived == 0 && unreadable == nil {
		return nil
	}
	return admin.RefusedErrorf("this node may have writes that the archive lacks, and has joined "+
		"after replctl init; to keep them, write folders for all machines with replctl init --from, "+
		"and restore with those; to lose them, move %s out of the data directory", dir)
}

// describe returns the ids of an archive's histories, or only "", and its last position.
func describe(ctx context.Context, ar *archive.Archive) ([]string, wal.Position, error) {
	owners, ownersErr := ar.Owners(ctx)
	if len(owners) == 0 {
		owners = []string{""}
	}
	end, err := ar.Latest(ctx)
	return owners, end, cmp.Or(ownersErr, err)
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
