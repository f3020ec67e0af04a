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
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/internal/restore/copies"
	"repld/wal"
)

// Options specifies the archive, the recovery target and the identity of the new node.
type Options struct {
	// FS has Dir. The default is the real file system, which the download of a backup requires.
	FS      vfs.FS
	Archive *archive.Archive
	Of      string // cluster that wrote the archive
	Group   string // default "default"
	Dir     string // data directory of the new node; must be empty
	Cluster string // name of the new cluster; must differ from Of (R11)
	Node    string // name of the new node
	ToLSN   wal.LSN
	ToTime  time.Time // if neither target is set, restore to the end
	Epoch   wal.Epoch // highest epoch to follow; 0 for the newest
	Backup  string    // id of the backup to begin with; "" for the newest that is usable
	Force   bool      // move what is in Dir aside instead of refusing
	Logger  *slog.Logger
	// Progress receives a message and a percentage, which is 0 if unknown. Calls can be concurrent.
	Progress func(message string, percent float64)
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
	// Reserve, if positive, is the disk space that must remain free after the backup is fetched.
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
// prevents any contact with the old one (R11). Run may be killed at any point and repeated.
func Run(ctx context.Context, o Options) (Result, error) {
	r := &restorer{Options: o, began: time.Now()}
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
	err = r.run(ctx)
	err = errors.Join(err, r.fs().RemoveAll(r.path(datadir.Staging)), lock.Close())
	r.result.Seconds = time.Since(r.began).Seconds()
	return r.result, err
}

type restorer struct {
	Options
	result       Result
	began        time.Time
	id           datadir.Identity
	dir          string // the group's directory under datadir.Staging
	store        *kv.Store
	partialFrame *wal.Frame // frame that extends beyond the target LSN
	backupTime   time.Time  // recovery time of the base backup
	backupEpoch  wal.Epoch  // the highest of any backup
	passedTarget bool       // the archive continues after the target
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
			if err = r.fetchBase(ctx, b); err == nil {
				err = r.checkRows(ctx, b)
			}
			if err == nil {
				replayErr = r.rollForward(ctx, path, b.Files)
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
	if err := cmp.Or(err, replayErr); err != nil {
		return err
	}
	return r.finish(ctx)
}

func (r *restorer) warn(err error) {
	r.result.Warnings = append(r.result.Warnings, err.Error())
	r.Progress("warning: "+err.Error(), 0)
}

// rollForward replays path onto the state, and checks its files, except for the fetched ones.
func (r *restorer) rollForward(
	ctx context.Context, path []archive.ReplayStep, fetched []archive.File,
) error {
	if err := r.openState(); err != nil {
		return err
	}
	err := r.replay(ctx, path)
	// After a warning, the run has to find the same problem.
	if err == nil && r.Plan != "" && r.result.Local == "" && r.result.Warnings == nil {
		_, err = r.store.Checkpoint(r.Plan)
	}
	if err == nil {
		err = r.initLog(r.id)
	}
	if err = errors.Join(err, r.store.Close()); err != nil || r.Plan != "" {
		return err
	}
	checked := map[string]bool{}
	for _, f := range fetched {
		checked[f.Name] = true
	}
	_, err = CheckFiles(ctx, r.fs(), r.stateDir(), checked, r.Progress)
	return err
}

// finish describes the complete state, and installs it with a new history.
func (r *restorer) finish(ctx context.Context) error {
	if err := r.openState(); err != nil {
		return err
	}
	err := r.describeState(ctx)
	if err == nil {
		err = r.beginHistory(ctx)
	}
	if err = errors.Join(err, r.store.Close()); err != nil {
		return err
	}
	r.result.RecoveryPoint = cmp.Or(r.result.Time, r.backupTime)
	if r.BeforeInstall != nil {
		if err := r.BeforeInstall(r.result); err != nil {
			return err
		}
	}
	return r.install(r.id, r.path(datadir.Staging))
}

func (r *restorer) stateDir() string { return filepath.Join(r.dir, datadir.State) }

func (r *restorer) openState() (err error) {
	r.store, err = kv.Open(kv.Options{
		FS:  r.FS,
		Dir: r.stateDir(), CacheBytes: restoreCache, MemTableBytes: restoreMemTable,
		MemTables: restoreMemTables, StallLimit: RestoreStall, Logger: r.Logger,
	})
	return err
}

// listUsers names the restored users, before the copy replaces anything.
func (r *restorer) listUsers() error {
	users, err := r.store.Users()
	if r.result.Users = slices.Sorted(maps.Keys(users)); len(users) > 0 {
		r.Progress("the copy brings back the replicated users "+strings.Join(r.result.Users, ", "), 0)
	}
	return err
}

// pathFrom returns the log that leads from a backup to the target.
func (r *restorer) pathFrom(ctx context.Context, b archive.Base) ([]archive.ReplayStep, error) {
	path, err := r.Archive.VerifiedReplayPath(ctx, b.Chunks, b.Position, r.ToLSN, r.Epoch)
	if r.ToLSN != 0 && r.ToLSN == b.Position.LSN && errors.Is(err, archive.ErrGap) && !errors.Is(err, archive.ErrHistory) {
		err = nil // no log after the backup is needed
	}
	if err != nil {
		return nil, err
	}
	return path, r.checkEnd(b, path)
}

// beginAt discards an earlier attempt. The next one begins with the state at a position.
func (r *restorer) beginAt(from wal.Position, written time.Time) error {
	r.result = Result{
		Cluster: r.Cluster, Node: r.Node, Dir: r.Dir, Group: r.Group, From: from,
		Generation: r.result.Generation, Warnings: r.result.Warnings,
	}
	r.backupTime = written
	r.partialFrame = nil
	r.passedTarget = false
	return errors.Join(r.fs().RemoveAll(r.stateDir()), r.fs().RemoveAll(filepath.Join(r.dir, datadir.Log)))
}

// fetchBase downloads a backup.
func (r *restorer) fetchBase(ctx context.Context, b archive.Base) error {
	if r.Planned != "" {
		if err := r.fs().RemoveAll(r.Planned); err != nil {
			return err
		}
	}
	if err := r.beginAt(b.Position, b.RecoveryTime()); err != nil || b.IsEmpty() {
		return err
	}
	r.result.Backup = b.ID
	if err := r.checkSpace("the backup", b.TotalSize()); err != nil {
		return err
	}
	r.Progress(fmt.Sprintf("backup %s of %s at LSN %d: %d files, %d bytes",
		b.ID, b.Created.Format(time.RFC3339), b.Position.LSN, len(b.Files), b.TotalSize()), 0)
	last := time.Now()
	return r.Archive.FetchBackup(ctx, b.Backup, r.stateDir(), func(p archive.Progress) {
		if time.Since(last) > 200*time.Millisecond || p.Files == p.FilesTotal {
			last = time.Now()
			r.Progress(fmt.Sprintf("file %d of %d", p.Files, p.FilesTotal), 100*float64(p.Bytes)/float64(max(p.Total, 1)))
		}
	})
}

// checkRows makes up for a check that the node of a fetched backup has not completed. Without a
// digest, it leaves that to the first backup of the restored group.
func (r *restorer) checkRows(ctx context.Context, b archive.Base) error {
	if !b.Unchecked {
		return nil
	}
	if r.NoDigest || r.Backup != "" {
		r.warn(fmt.Errorf("the rows of backup %s have not been checked; "+
			"replctl backup create --digest checks the restored ones", b.ID))
		return nil
	}
	progress := everySecond(r.Progress, "checking the rows")
	_, err := kv.VerifyRows(ctx, r.fs(), r.stateDir(), kv.RowOptions{Progress: progress})
	switch {
	case errors.Is(err, kv.ErrInconsistent): // as in a backup, one key does not cost the others
		r.warn(err)
		return nil
	case errors.Is(err, kv.ErrCorrupt):
		return fmt.Errorf("%w: its rows are wrong: %w", archive.ErrDamaged, err)
	}
	return err
}

// checkSpace refuses data that would take the reserve of a node that runs on the same disk.
func (r *restorer) checkSpace(what string, size int64) error {
	usage, err := r.fs().GetDiskUsage(r.dir)
	if r.Reserve <= 0 || err != nil || uint64(size+r.Reserve) <= usage.AvailBytes {
		return nil // a file system that reports no usage fails when it is full
	}
	return fmt.Errorf("%s has %d MiB and the node's reserve is %d MiB, but only %d MiB are free in %s; free space, or restore on another node",
		what, size>>20, r.Reserve>>20, usage.AvailBytes>>20, r.Dir)
}

// checkEnd refuses a path that ends before the target, or before a damaged backup that it stands in
// for. A backup can be ahead of the archived log.
func (r *restorer) checkEnd(b archive.Base, path []archive.ReplayStep) error {
	end := b.Position
	if len(path) > 0 {
		end = path[len(path)-1].End
		end.LSN = archive.PathEnd(path, b.Position)
	}
	missed := wal.LSN(0)
	if r.Backup == "" && r.ToLSN == 0 && r.Epoch == 0 && r.ToTime.IsZero() && b.Unreadable > end.LSN {
		missed = b.Unreadable
	}
	for _, newer := range b.Damaged {
		if newer.Position.Ahead(end) {
			missed = max(missed, newer.Position.LSN)
		}
	}
	if missed != 0 {
		proceed := "--backup " + b.ID
		if b.IsEmpty() {
			proceed = fmt.Sprint("--to-lsn ", end.LSN)
		}
		return fmt.Errorf("%w: the backup at LSN %d cannot be read, and the rest of the archive ends before it, at LSN %d; "+
			"to restore that much, use %s", ErrEndsEarly, missed, end.LSN, proceed)
	}
	if end.LSN < r.ToLSN {
		return fmt.Errorf("%w: the archive ends at LSN %d, before LSN %d", ErrNotArchived, end.LSN, r.ToLSN)
	}
	return nil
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
	return " (run replctl backup check)"
}

func (r *restorer) isAfterTarget(b archive.Backup) bool {
	return r.ToLSN != 0 && b.Position.LSN > r.ToLSN ||
		!r.ToTime.IsZero() && b.RecoveryTime().After(r.ToTime) ||
		r.Epoch != 0 && b.Position.Epoch > r.Epoch
}

// A restore may run beside a node, so it uses only two memtables. Smaller memtables would use more
// memory, because the C allocator fragments blocks below 32 MiB.
const (
	restoreCache     = 16 << 20
	restoreMemTable  = 32 << 20
	restoreMemTables = 2
)

// firstSegment is the size of the first file of the log. It is small because a sealed group waits
// while it is filled with zeros. The node creates the next one at its configured size.
const firstSegment = 64 << 10

// RestoreStall is how long the disk may stall during a restore. It is generous because no client is
// waiting.
const RestoreStall = 2 * time.Minute

func (r *restorer) addDigest(ctx context.Context) error {
	if r.NoDigest {
		return nil
	}
	r.Progress("computing the digest of the restored state", 0)
	sn, err := r.store.Snapshot()
	if err != nil {
		return err
	}
	sn.ReportShare(everySecond(r.Progress, "computing the digest"))
	r.result.Digest, err = sn.Digest(ctx, 0)
	return errors.Join(err, sn.Close())
}

// describeState adds the facts about the restored state to the result.
func (r *restorer) describeState(ctx context.Context) error {
	if err := r.addDigest(ctx); err != nil {
		return err
	}
	r.result.Position, r.result.Keys = r.store.Applied(), r.store.Metrics().Keys
	r.result.StateVersion = r.store.FormatVersion()
	if err := r.listUsers(); err != nil {
		return err
	}
	state := r.store.View(time.Time{})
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
	restored := r.store.Applied().Epoch
	highest := max(archived, restored, r.backupEpoch)
	if err := GrantEpochs(r.fs(), r.dir, r.Node, restored, highest+rules.EpochGap); err != nil {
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
