package clusterrestore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/restore/builder"
	"repld/internal/restore/rules"
	"repld/wal"
)

// planHistory finds the histories and epochs that the copy replaces, and requires consent to the
// loss of local writes.
func (r *runner) planHistory(ctx context.Context, s *step) error {
	archives := []*archive.Archive{s.copy.Archive}
	if s.Own.URL != "" {
		if own, err := archive.Open(ctx, s.Own); err == nil {
			archives = append(archives, own)
		} else if !errors.Is(err, archive.ErrNotFound) {
			return fmt.Errorf("open the archive that the restored group would write: %w; "+
				"repair it, or set another archive.url on every data node", err)
		}
	}
	ends := map[string]wal.Position{}
	var basis rules.Basis
	for _, ar := range slices.Backward(archives) { // the source comes last, and prevails
		var err error
		if basis, err = builder.BasisOf(ctx, ar); err != nil {
			return err
		}
		end, err := restorableEnd(ctx, ar, basis.End)
		if err != nil {
			return err
		}
		for _, id := range basis.Histories {
			ends[id] = end
		}
		s.copy.UsedEpoch = max(s.copy.UsedEpoch, basis.End.Epoch)
	}
	local, err := readLocalCopy(s.Group, ends)
	lost, err := decide(facts{
		node: r.Copy.Node, dir: s.Dir, giveUp: r.GiveUp, sharded: s.Sharded, joined: r.Joined,
		unarchived: local.unarchived, unreadable: err,
		continuesSource: slices.Contains(basis.Histories, local.history) && !local.trimmed,
	})
	if err != nil {
		return err
	}
	if lost > 0 {
		r.out.GivenUp[s.Name] = lost
	}
	s.copy.UsedEpoch = max(s.copy.UsedEpoch, local.epoch)
	if s.Sharded { // its node finds the histories when it starts
		return nil
	}
	ends[local.history] = wal.Position{}
	delete(ends, "")
	record := rules.Record{
		Admitted: true, Basis: basis, Replaces: slices.Sorted(maps.Keys(ends)),
	}
	s.copy.Files = map[string][]byte{datadir.RestoreRecord: record.Encode()}
	return nil
}

// restorableEnd returns end, or zero for a later generation that has no backup. Its log does not
// begin with the first record, so none of it can be restored.
func restorableEnd(ctx context.Context, ar *archive.Archive, end wal.Position) (wal.Position, error) {
	if ar.Generation() == 1 {
		return end, nil
	}
	backups, err := ar.Backups(ctx)
	if len(backups) > 0 {
		return end, nil
	}
	if archive.SkipsBackups(err) {
		err = nil
	}
	return wal.Position{}, err
}

// localCopy describes this machine's data of a group.
type localCopy struct {
	history    string
	epoch      wal.Epoch
	unarchived uint64 // records that may be writes
	trimmed    bool   // some of those are no longer in the log
}

func readLocalCopy(g Group, ends map[string]wal.Position) (c localCopy, err error) {
	dir := filepath.Join(g.Dir, datadir.Groups, g.Name)
	hasLog, logErr := durable.Exists(vfs.Default, filepath.Join(dir, datadir.Log))
	hasState, stateErr := durable.Exists(vfs.Default, filepath.Join(dir, datadir.State))
	if !hasLog && !hasState { // an empty machine, or a witness of the group
		return c, errors.Join(logErr, stateErr)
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
	if c.trimmed = log.Start.LSN > end.LSN; c.trimmed {
		c.unarchived += uint64(log.Start.LSN - end.LSN)
	}
	c.epoch = max(members.Epoch, log.End.Epoch)
	return c, err
}
