package builder

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/internal/recovery"
	"repld/internal/restore/copies"
	"repld/snapshot"
	"repld/wal"
)

// Options specifies the archive, the recovery target and the identity of the new node.
type Options struct {
	// FS has Dir. The default is the real file system.
	FS       vfs.FS
	Archive  *archive.Archive
	Of       string // cluster that wrote the archive
	Group    string // default "default"
	Dir      string // data directory of the new node; must be empty
	Cluster  string // name of the new cluster; must differ from Of (R11)
	Node     string // name of the new node
	ToLSN    wal.LSN
	ToTime   time.Time // if neither target is set, restore to the end
	Epoch    wal.Epoch // highest epoch to follow; 0 for the newest
	Backup   string    // id of the backup to begin with; "" for the newest that is usable
	Force    bool      // move what is in Dir aside instead of refusing
	Logger   *slog.Logger
	Progress recovery.Progress // calls can be concurrent
	// HasPartialImport, if set, inspects the restored state for Result.PartialImport.
	HasPartialImport func(*kv.ReadView) (bool, error)

	// BeforeInstall, if set, is called when the copy is complete, before it replaces anything.
	BeforeInstall func(Result) error

	// CheckOnly makes Run return [ErrChecked] instead of downloading a backup that leads to the
	// target.
	CheckOnly bool
	// InPlace allows Cluster to equal Of. The caller keeps the two histories apart.
	InPlace bool
	// WithNode is set for an additional group that is restored because its whole node is.
	WithNode bool

	// Roster, if set, lists the nodes that the restored group knows. All but Node count as removed
	// until they are added, so the group needs none of them to start.
	Roster failover.Roster
	// Files are further files of Dir, by name. No node starts before all of them exist.
	Files map[string][]byte
	// Reserve is the disk space that must remain free, in bytes.
	Reserve int64

	// Local lists states that are tried in place of a download, the best first.
	Local []copies.LocalState
	// Plan, if set, makes the copy one that is only inspected, so its tables are not checked. What
	// has been read from the archive is left as a state in this directory, for Local.
	Plan string
	// Planned, if set, is the state of an earlier plan. It is deleted before a download.
	Planned string
	// NoDigest leaves Result.Digest zero, which saves reading all rows.
	NoDigest bool
}

// Result describes a completed restore.
type Result struct {
	Cluster  string       `json:"cluster"`
	Node     string       `json:"node"`
	Dir      string       `json:"dir"`
	Group    string       `json:"group"`
	Backup   string       `json:"backup"`   // "" if none was read
	From     wal.Position `json:"from"`     // position of the backup, or of Local
	Position wal.Position `json:"position"` // position of the restored state
	Time     time.Time    `json:"time"`     // time of the last replayed frame; zero if none
	Replayed uint64       `json:"replayed"` // records
	Rate     float64      `json:"rate"`     // records replayed per second
	Digest   kv.Digest    `json:"digest,omitzero"`
	Keys     int64        `json:"keys"`
	Seconds  float64      `json:"seconds"`
	Aside    string       `json:"aside,omitempty"` // where Force moved the existing data
	// Local names the local state with which the copy began, if any.
	Local string `json:"local,omitempty"`
	// Ends is the time of the last archived record if that is before the target time. Later writes
	// are missing.
	Ends time.Time `json:"ends,omitzero"`
	// RecoveryPoint is the time up to which writes were restored, from the log or the backup.
	RecoveryPoint time.Time `json:"recovery_point,omitzero"`
	// PartialImport is set if the target is inside an import, whose data no node serves (R24).
	PartialImport bool `json:"partial_import,omitempty"`
	// Users names the replicated users that the restored state has, as they were at the target.
	Users []string `json:"users,omitempty"`
	// UserRows has their rules, with the overrides. It is never printed, because it has hashes.
	UserRows map[string]string `json:"-"`
	// Warnings name the backups and checkpoints that could not be used.
	Warnings []string `json:"warnings,omitempty"`
	// Generation is that of the archive, if the group has been restored into its cluster before.
	Generation int `json:"generation,omitempty"`
	// SlotSpace is the slot_space that the configuration needs, if the group is a shard.
	SlotSpace string `json:"slot_space,omitempty"`
	// StateVersion is that of the restored state.
	StateVersion int `json:"state_version,omitempty"`
}

// Run creates a data directory from the newest usable backup at or before the recovery target and
// the archived log after it. The result is the only node of a new cluster, whose different name
// prevents any contact with the old one (R11). Run may be killed at any point and repeated, and
// then reuses the files that it has downloaded.
func Run(ctx context.Context, o Options) (Result, error) {
	r := &restorer{Options: o, began: time.Now(), isNewCluster: !o.InPlace}
	r.Group = cmp.Or(r.Group, "default")
	if r.Logger == nil {
		r.Logger = slog.New(slog.DiscardHandler)
	}
	if r.Progress == nil {
		r.Progress = func(string, float64) {}
	}
	if r.Cluster == r.Of && !r.InPlace || r.Cluster == "" || r.Node == "" {
		return r.result, fmt.Errorf("a restore needs a node name and a cluster name other than %q, so that the restored node cannot join the old cluster by mistake", r.Of)
	}
	r.result = Result{Cluster: r.Cluster, Node: r.Node, Dir: r.Dir, Group: r.Group}
	superseded, err := r.Archive.Superseded(ctx)
	if err != nil {
		return r.result, err
	}
	if n := r.Archive.Generation(); n > 1 || superseded {
		r.result.Generation = n
	}
	if r.id, err = datadir.NewIdentity(r.Cluster, r.Node, r.began); err != nil {
		return r.result, err
	}
	lock, err := r.lockAndPrepareDir()
	if err != nil {
		return r.result, err
	}
	if r.InPlace {
		_ = InheritOwner(r.Dir) // so that the node can delete what a kill leaves
		err = r.fs().RemoveAll(r.path(copies.PlanningName))
	}
	if err == nil {
		err = r.run(ctx)
	}
	if !r.canResumeAfter(ctx, err) {
		err = errors.Join(err, r.fs().RemoveAll(r.path(datadir.Staging)))
	} else if !r.InPlace {
		err = fmt.Errorf("%w; repeat the command, or delete its download in %s", err, r.path(datadir.Staging))
	} else {
		err = fmt.Errorf("%w; repeat the command, whose download is kept for a day", err)
	}
	err = errors.Join(err, lock.Close())
	r.result.Seconds = time.Since(r.began).Seconds()
	return r.result, err
}

type restorer struct {
	Options
	result        Result
	began         time.Time
	id            datadir.Identity
	dir           string // the group's directory under datadir.Staging
	state         *recovery.State
	backupEpoch   wal.Epoch // the highest of any backup
	withoutBackup bool      // the staged state has not been downloaded
	isNewCluster  bool      // the copy has another name than the original
}

// canResumeAfter reports whether a repeated run may succeed with the files that this one leaves.
func (r *restorer) canResumeAfter(ctx context.Context, err error) bool {
	isFull := errors.Is(err, snapshot.ErrNoSpace) || errors.Is(err, syscall.ENOSPC)
	passing := ctx.Err() != nil || (r.state == nil && !archive.IsLasting(err) && !isFull)
	return err != nil && passing && !r.withoutBackup && durable.DirBytes(r.fs(), r.stateOptions().Dir) > 0
}

// run restores from the newest backup that leads to the target.
func (r *restorer) run(ctx context.Context) error {
	var earliest []archive.Backup
	base := archive.BaseOptions{
		ID: r.Backup, AllowEmpty: true, Inherit: true,
		Filter: func(all []archive.Backup) []archive.Backup {
			for _, b := range all {
				r.backupEpoch = max(r.backupEpoch, b.Position.Epoch)
			}
			if len(all) > 0 {
				earliest = slices.Clone(all[:1])
			}
			return slices.DeleteFunc(all, r.isAfterTarget)
		},
		Warn: r.warn,
	}
	tried := false
	var replayErr error // another backup would need the same log
	err := r.Archive.TryBackups(ctx, base, func(b archive.Base) error {
		tried = true
		path, err := r.pathFrom(ctx, b)
		switch {
		case err != nil:
		case r.CheckOnly && !b.IsEmpty():
			replayErr = ErrChecked
		case r.buildFromLocal(ctx, b, path):
		default:
			if err = r.buildFromBackup(ctx, b, path); errors.Is(err, recovery.ErrLog) {
				replayErr = err
				return nil
			}
		}
		return err
	})
	if errors.Is(err, archive.ErrNoBase) {
		kind := archive.ErrNotFound
		if !tried && len(r.result.Warnings) == 0 && r.Backup == "" {
			kind = ErrNothingArchived
		}
		if r.Archive.Generation() > 1 {
			// The group had data, so a restore of its node must not go on without it.
			kind = archive.ErrNotFound
			err = fmt.Errorf("%w; %s", err, r.adviseEarlierGeneration(ctx))
		}
		return fmt.Errorf("%w: cluster %s cannot be restored to the target%s: %w", kind, r.Of, r.explainNoBase(earliest), err)
	}
	if errors.Is(err, snapshot.ErrNoSpace) {
		return fmt.Errorf("%w; free space, or restore on another node or disk", err)
	}
	if err := cmp.Or(err, replayErr); err != nil {
		return err
	}
	return r.finish(ctx)
}

func (r *restorer) warn(err error) {
	r.result.Warnings = append(r.result.Warnings, err.Error())
	r.Progress("warning: "+err.Error(), 0)
}

// finish describes the complete state, and installs it with a new log and a new history.
func (r *restorer) finish(ctx context.Context) (err error) {
	end := r.state.Point
	if end.LSN == 0 && r.result.Backup == "" {
		return fmt.Errorf("%w: the target is before the earliest recovery point, the first record of cluster %s",
			ErrNothingArchived, r.Of)
	}
	if r.state, err = recovery.Open(r.stateOptions(), end.Time); err != nil {
		return err
	}
	r.state.Point = end
	// After a warning, the run has to find the same problem.
	if r.Plan != "" && r.result.Local == "" && r.result.Warnings == nil {
		_, err = r.state.Checkpoint(r.Plan)
	}
	if err == nil {
		err = r.initLog(r.id)
	}
	if err == nil {
		err = r.describeState(ctx)
	}
	if err == nil {
		err = r.beginHistory(ctx)
	}
	if err = errors.Join(err, r.state.Close()); err != nil {
		return err
	}
	if r.BeforeInstall != nil {
		if err := r.BeforeInstall(r.result); err != nil {
			return err
		}
	}
	return r.install(r.id, r.path(datadir.Staging))
}

func (r *restorer) stateOptions() recovery.Options {
	return recovery.Options{
		FS: r.fs(), Dir: filepath.Join(r.dir, datadir.State), Leave: r.Reserve, Progress: r.Progress,
		Logger: r.Logger,
		// Smaller memtables would use more memory, because the C allocator fragments their blocks.
		MemTableBytes: 32 << 20,
	}
}

// listUsers names the restored users, before the copy replaces anything.
func (r *restorer) listUsers() error {
	rows, err := r.state.UserRows()
	r.result.UserRows = rows
	users := layout.UserChanges{}.ApplyTo(rows)
	if r.result.Users = slices.Sorted(maps.Keys(users)); len(users) > 0 {
		r.Progress("the copy has the replicated users "+strings.Join(r.result.Users, ", "), 0)
	}
	return err
}

// ErrNothingArchived means that the group has no archived data at or before the target.
var ErrNothingArchived = fmt.Errorf("%w at the target", archive.ErrNotFound)

// ErrNotArchived means that the archive ends before the target LSN.
var ErrNotArchived = errors.New("the target is not archived")

// ErrChecked means that a restore with CheckOnly has found what it needs.
var ErrChecked = errors.New("a backup leads to the target")

// ErrEndsEarly means that the newest writes are only in a damaged backup.
var ErrEndsEarly = errors.New("writes would be missing")

// explainNoBase says why no backup leads to the target. earliest is the first backup, if any.
func (r *restorer) explainNoBase(earliest []archive.Backup) string {
	if len(earliest) == 0 {
		return ""
	}
	if b := earliest[0]; r.isAfterTarget(b) {
		return fmt.Sprintf(", which is before the earliest recovery point, %s (LSN %d of epoch %d)",
			b.RecoveryTime().UTC().Format(time.RFC3339Nano), b.Position.LSN, b.Position.Epoch)
	}
	if b := earliest[0]; b.IsManual() { // the log after it may have expired
		return fmt.Sprintf(" (run replctl backup check; the earliest backup needs no log with --to-lsn %d)",
			b.Position.LSN)
	}
	return " (run replctl backup check)"
}

func (r *restorer) isAfterTarget(b archive.Backup) bool {
	return r.ToLSN != 0 && b.Position.LSN > r.ToLSN ||
		!r.ToTime.IsZero() && b.RecoveryTime().After(r.ToTime) ||
		r.Epoch != 0 && b.Position.Epoch > r.Epoch
}

// firstSegment is the size of the first file of the log. It is small because a sealed group waits
// while it is filled with zeros. The node creates the next one at its configured size.
const firstSegment = 64 << 10

// initLog starts a new log at the state's position, adds the kept part of a frame to both, and
// makes the state durable.
func (r *restorer) initLog(id datadir.Identity) error {
	rest, err := r.state.Point.Rest()
	if err != nil {
		return err
	}
	log, _, err := wal.Open(wal.Options{FS: r.FS, Dir: filepath.Join(r.dir, datadir.Log),
		Identity:     wal.Identity{Cluster: r.Cluster, Group: r.Group, Incarnation: id.IncarnationBytes()},
		SegmentBytes: firstSegment, Logger: r.Logger})
	if err != nil {
		return err
	}
	err = log.Reset(r.state.Applied(), wal.SaveOptions{})
	if err == nil && rest != nil {
		_, err = log.AppendFrames(rest)
		err = errors.Join(err, r.state.Apply(rest))
	}
	if err == nil && r.isNewCluster {
		err = r.markCopiedUsers(log)
	}
	if err = errors.Join(err, log.Close()); err != nil {
		return err
	}
	return r.state.Flush()
}

// describeState adds the facts about the restored state to the result.
func (r *restorer) describeState(ctx context.Context) (err error) {
	if !r.NoDigest {
		if r.result.Digest, err = r.state.Digest(ctx); err != nil {
			return err
		}
	}
	r.result.Position, r.result.Keys = r.state.Applied(), r.state.Metrics().Keys
	r.result.StateVersion = r.state.FormatVersion()
	if err := r.listUsers(); err != nil {
		return err
	}
	state := r.state.View(time.Time{})
	record, found, err := state.Setting(rules.SlotsSetting)
	if found {
		r.result.SlotSpace, _, err = rules.SlotOwner(record)
	}
	if err == nil && r.HasPartialImport != nil {
		r.result.PartialImport, err = r.HasPartialImport(state)
	}
	return errors.Join(err, state.Close())
}

// beginHistory writes the epoch file and the membership record of the new history. Its epochs are
// above all that the archive has, also after the target (R31).
func (r *restorer) beginHistory(ctx context.Context) error {
	archived, err := r.Archive.HighestEpoch(ctx)
	if err != nil {
		return err
	}
	restored := r.state.Applied().Epoch
	highest := max(archived, restored, r.backupEpoch)
	if err := recovery.GrantEpochs(r.fs(), r.dir, r.Node, restored, highest+rules.EpochGap); err != nil {
		return err
	}
	id, err := failover.NewHistory(r.fs(), r.dir)
	if err != nil || r.Roster == nil {
		return err
	}
	return failover.WriteMembers(r.fs(), r.dir, &failover.Members{
		Cluster: failover.ClusterID{ID: id, Final: true}, Moved: true,
		Roster: r.Roster, Left: slices.Sorted(slices.Values(r.Roster.Without(r.Node).Names())),
	})
}
