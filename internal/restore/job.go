package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/internal/migrate"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/restore/builder"
	"repld/internal/restore/copies"
	"repld/wal"
)

// job builds the copy of one group, and the request that goes with it.
type job struct {
	o      *Options
	config *config.Config // of the group
	dirs   copies.Dirs
	source archive.Options // its URL is "" if there is none

	copy    builder.Options
	own     *archive.Archive // that the group writes; nil if there is none, or after ownErr
	ownErr  error
	record  rules.Record
	members []rules.Member // of a shard that adds them itself
}

func (o *Options) newJob(c *config.Config) *job {
	own := *o // the target of --before differs between groups
	o = &own
	if after, named := o.AfterByGroup[c.Group]; named {
		o.After = after
	}
	j := &job{o: o, config: c, dirs: DirsOf(o.FS, c), source: OwnArchive(c)}
	if o.From != "" {
		j.source.ReadOnly = o.From != j.source.URL // as in a rehearsal
		j.source.URL, j.source.KeyFile = o.From, ""
	}
	j.source.KeyFile = cmp.Or(o.KeyFile, j.source.KeyFile)
	j.source.Cluster = cmp.Or(o.Of, c.Cluster)
	j.source.Generation = o.Generation
	j.source.ReadOnly = j.source.ReadOnly || o.Plan
	j.record = rules.Record{Alone: o.Alone, PlanOnly: o.Plan, NoDigest: o.NoDigest}
	j.copy = builder.Options{
		FS: o.FS, Dir: c.Data, Cluster: c.Cluster, Node: c.Node, Group: c.Group, Of: j.source.Cluster,
		ToLSN: o.ToLSN, ToTime: o.ToTime, Epoch: o.Epoch, Backup: o.Backup, Force: o.Force,
		InPlace: true, Files: map[string][]byte{}, HasPartialImport: j.inspect, Progress: o.Progress,
		NoDigest: o.NoDigest,
	}
	return j
}

// withGroup makes sure that an error names the group, if the node has several.
func (j *job) withGroup(err error) error {
	name := "group " + j.config.Group
	if err == nil || len(j.o.Process.Groups) == 0 || strings.HasPrefix(err.Error(), name) {
		return err
	}
	return fmt.Errorf("%s: %w", name, err)
}

func (j *job) errNoArchive() error {
	return admin.UsageErrorf("group %s has no archive; name one with --from, "+
		"or restore the other groups with --group", j.config.Group)
}

// open opens the archives, and states the target and the consent.
func (j *job) open(ctx context.Context) (err error) {
	o := j.o
	req := &admin.RestoreRequest{
		Target: o.storedTarget(), ToLSN: o.ToLSN, ToTime: o.ToTime,
		Force: o.Force, GiveUp: o.GiveUp, AnyUnreachable: o.GiveUp == nil,
		TakeOver: o.TakeOver, Former: o.Former, Asked: time.Now(), Seen: map[string]wal.Position{},
	}
	// The later users of another cluster need the same consent as those at the target.
	req.FormerUsers = o.FormerUsers || j.refusesCopiedUsers()
	j.record.Request = req
	if req.ToTime.After(req.Asked) {
		req.ToTime = time.Time{} // all that exists is before it
	}
	if j.copy.Archive, err = builder.OpenSource(ctx, j.copy, j.source); err != nil {
		return err
	}
	if req.Source, err = noteEnd(ctx, j.copy.Archive, req.Seen); err != nil {
		return err
	}
	earlier, err := j.copy.Archive.Superseded(ctx)
	req.NamedArchive = o.namesArchive() || earlier
	j.ownErr = j.openOwn(ctx, req)
	isSource := func(id string) bool { return slices.Contains(req.Source, id) }
	req.OwnArchive = !req.NamedArchive || slices.ContainsFunc(req.Expected, isSource)
	return err
}

func (j *job) openOwn(ctx context.Context, req *admin.RestoreRequest) error {
	o := OwnArchive(j.config)
	if o.URL == "" {
		return nil
	}
	o.ReadOnly = true
	own, err := archive.Open(ctx, o)
	if errors.Is(err, archive.ErrNotFound) {
		return nil
	}
	if err == nil {
		req.Expected, err = noteEnd(ctx, own, req.Seen)
	}
	if err == nil {
		j.own = own
	}
	return err
}

// noteEnd returns the histories of an archive, and notes where they end.
func noteEnd(ctx context.Context, ar *archive.Archive, ends map[string]wal.Position) ([]string, error) {
	histories, err := ar.Owners(ctx)
	if err != nil {
		return nil, err
	}
	end, err := ar.Latest(ctx)
	for _, id := range histories {
		ends[id] = end
	}
	if len(histories) == 0 {
		ends[""] = end
	}
	return histories, err
}

// build restores the group to dir, which is not yet its data directory, and completes the record.
func (j *job) build(ctx context.Context, dir string) (built builder.Result, err error) {
	if err := j.discard(dir); err != nil { // left by an earlier run
		return built, err
	}
	o := j.copy
	o.Dir = dir
	o.BeforeInstall = func(built builder.Result) error {
		if err := j.checkCopiedUsers(affectedUsers(built.UserRows)); err != nil {
			return err
		}
		return j.completeRecord(ctx, filepath.Join(dir, datadir.Staging), built)
	}
	built, err = builder.Run(ctx, o)
	built.Dir = j.dirs.Data
	if err != nil {
		return built, errors.Join(err, j.discard(dir))
	}
	return built, nil
}

// discard deletes the copy in dir, unless the next run can resume its download. A running node
// deletes that when it is old or takes needed space.
func (j *job) discard(dir string) error {
	if builder.IsInterrupted(j.o.FS, dir) {
		_ = builder.InheritOwner(dir) // otherwise only the next run can delete it
		return nil
	}
	return copies.Discard(j.o.FS, dir)
}

// completeRecord adds what is known once the copy in dir is built.
func (j *job) completeRecord(ctx context.Context, dir string, built builder.Result) error {
	req := j.record.Request
	if j.o.Epoch != 0 || (!j.o.ToTime.IsZero() && built.Ends.IsZero()) {
		req.ToLSN = built.Position.LSN
	}
	j.record.RecoveryPoint = built.RecoveryPoint
	j.record.Content = rules.Content{NoKeys: built.Keys == 0, Users: built.Users, UserRows: built.UserRows}
	log, err := j.dirs.ReadLog(dir, nil)
	if err != nil {
		return err
	}
	if err := j.countUndone(ctx, log); err != nil && ctx.Err() == nil {
		j.o.Progress("warning: not all archived writes after the target are counted: "+err.Error(), 0)
		req.Uncounted = err.Error()
	}
	j.copy.Files[rules.RecordFile] = j.record.Encode()
	return cmp.Or(context.Cause(ctx), j.record.Content.CheckServed(req.Archived))
}

// countUndone describes the archived records that the group would lose. restored is the log of the
// copy, which has only the restored part of a frame.
func (j *job) countUndone(ctx context.Context, restored wal.Report) error {
	req := j.record.Request
	log, err := j.copy.Archive.Log(ctx)
	if err != nil {
		return err
	}
	from := restored.Start
	newest, err := j.openLaterGeneration(ctx)
	if err != nil {
		return err
	}
	if newest != nil {
		histories, err := newest.Owners(ctx)
		if err != nil {
			return err
		}
		current, err := newest.Log(ctx)
		if err != nil {
			return err
		}
		fork, related, err := current.Fork(ctx, log)
		if err != nil {
			return err
		}
		if related && from.Ahead(fork) {
			from = fork
		}
		if related {
			log = current
			req.Counted = &admin.CountedLog{Histories: histories, Fork: from}
		}
	}
	if req.ToLSN == 0 && req.Counted == nil { // the nodes count what follows a time
		return nil
	}
	count := func(f *wal.Frame) error {
		var kept wal.LSN
		if f.Epoch == restored.End.Epoch {
			kept = restored.End.LSN
		}
		from = f.End()
		return copies.AddChanges(&req.Archived, f, kept)
	}
	if err := log.Walk(ctx, from, count); err != nil || newest != nil || !j.readsCopyOfOwn() {
		return err
	}
	// The copy may be older than a revocation that the group's own archive has (R43).
	own, err := j.own.Log(ctx)
	if err != nil || !own.End().Ahead(from) {
		return err
	}
	return own.Walk(ctx, from, count)
}

// readsCopyOfOwn reports whether the source has the history of the group's own archive, but is in
// another place.
func (j *job) readsCopyOfOwn() bool {
	req := j.record.Request
	isSource := func(id string) bool { return slices.Contains(req.Source, id) }
	return j.own != nil && j.source.URL != OwnArchive(j.config).URL && slices.ContainsFunc(req.Expected, isSource)
}

// openLaterGeneration returns the newest generation that has replaced the restored one, or nil. The
// source may be a copy of the group's own archive under any URL, so histories are compared.
func (j *job) openLaterGeneration(ctx context.Context) (*archive.Archive, error) {
	if restored := j.copy.Archive.Generation(); j.own != nil && restored < j.own.Generation() {
		o := OwnArchive(j.config)
		o.ReadOnly, o.Generation = true, restored
		if (o.URL == j.source.URL && o.Cluster == j.source.Cluster) || j.isSource(ctx, o) {
			return j.own, nil
		}
	}
	if superseded, err := j.copy.Archive.Superseded(ctx); !superseded || err != nil {
		return nil, err
	}
	o := j.source
	o.ReadOnly, o.Generation = true, 0
	return archive.Open(ctx, o)
}

// isSource reports whether an archive is known to have the restored history.
func (j *job) isSource(ctx context.Context, o archive.Options) bool {
	ar, err := archive.Open(ctx, o)
	if err != nil {
		return false
	}
	ids, _ := ar.Owners(ctx)
	return slices.ContainsFunc(ids, func(id string) bool { return slices.Contains(j.record.Request.Source, id) })
}

// withScratch calls fn with a directory that no node reads, and then leaves no trace of it.
func (j *job) withScratch(fn func(dir string) error) error {
	existed, err := durable.Exists(j.o.FS, j.dirs.Home())
	dir := j.dirs.Restoring() + ".check"
	if err := cmp.Or(err, copies.Discard(j.o.FS, dir)); err != nil {
		return err
	}
	err = errors.Join(fn(dir), copies.Discard(j.o.FS, dir))
	if !existed {
		_ = j.o.FS.Remove(j.dirs.Home()) // unless a node has begun to use it
	}
	return err
}

// checkTargetOf returns an error unless the source has what leads to the target for a group. It
// downloads no backup.
func (j *job) checkTargetOf(ctx context.Context, group string) error {
	source, o := j.source, j.copy
	source.Group, o.Group = group, group
	o.CheckOnly = true
	o.HasPartialImport = nil
	return j.withScratch(func(dir string) (err error) {
		o.Dir = dir
		if o.Archive, err = builder.OpenSource(ctx, o, source); err != nil {
			return err
		}
		if _, err := builder.Run(ctx, o); !errors.Is(err, builder.ErrChecked) {
			return err
		}
		return nil
	})
}

var errDidNotServe = admin.RefusedErrorf("the recovery target is inside an import, or before the " +
	"group served, so nothing was changed; choose another target")

// inspect refuses a state that could not serve in the place of the group (R23), and reports whether
// it ends inside an import.
func (j *job) inspect(state *kv.ReadView) (partial bool, err error) {
	c := j.config
	record, found, err := state.Setting(rules.SlotsSetting)
	if found && c.Sharded() {
		err = cmp.Or(rules.CheckSlots(record, c.SlotSpace, c.Group), rules.CheckRanges(record, c.SlotSet()))
	}
	if err == nil && !j.o.isLatest() {
		err = checkAfterCutOver(state)
	}
	switch {
	case err != nil:
		return false, err
	case !c.Sharded():
		return migrate.CopyHasPartialImport(state)
	case !found:
		return false, errDidNotServe
	}
	return migrate.HasPartialImport(state)
}

// checkAfterCutOver refuses a state from the time when a reshard was copying to the group. The
// restored group would resume that copy, and so neither undo a mistake nor keep the later writes.
func checkAfterCutOver(state *kv.ReadView) error {
	if copying, err := kv.HasPartialCopy(state); !copying || err != nil {
		return err
	}
	plan, _, _ := state.Setting(copies.PlanSetting) // it only supplies a name for the message
	return rules.BeforeCutOverError(copies.CopiedFrom([]byte(plan)))
}
