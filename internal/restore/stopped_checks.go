package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/group/restore/rules"
	"repld/internal/operate/admin"
	"repld/internal/restore/builder"
	"repld/internal/restore/survivors"
	"repld/wal"
)

// memberAddrs returns the peer address of each configured machine, by name.
func (r *stoppedRun) memberAddrs() map[string]string {
	addrs := map[string]string{}
	for _, p := range r.Process.Peers {
		addrs[p.Name] = p.Addr
	}
	for _, addr := range r.Process.Join {
		addrs[addr] = addr
	}
	return addrs
}

// checkStopped requires that each machine refuses connections to its peer port, or is given up. One
// that does not answer may be serving behind a firewall.
func (r *stoppedRun) checkStopped(ctx context.Context) error {
	if r.scope != WholeCluster {
		return nil
	}
	members := r.memberAddrs()
	names := slices.Sorted(maps.Keys(members))
	var addrs, silent []string
	for _, name := range names {
		addrs = append(addrs, members[name])
	}
	for i, liveness := range survivors.Probe(ctx, addrs) {
		switch name := names[i]; {
		case liveness == rules.Running:
			r.out.Running = append(r.out.Running, name)
		case liveness == rules.Silent && name != r.Process.Node && !slices.Contains(r.GiveUp, name):
			silent = append(silent, name)
		}
	}
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case len(r.out.Running) > 0 && !r.Plan:
		return admin.RefusedErrorf("nothing was restored, because repld runs on %s; run "+
			"systemctl stop repld there, and repeat this command.\nOnly if the restored cluster "+
			"already serves, start this node with an empty data directory and the ACL file of "+
			"another one instead", strings.Join(r.out.Running, ", "))
	case len(silent) > 0:
		return admin.ConsentErrorf(admin.Consents{GiveUp: silent},
			"nothing was restored, because there is no answer from %s; make sure that repld is "+
				"stopped there and stays so, and use --give-up %s",
			strings.Join(silent, ", "), strings.Join(slices.Concat(r.GiveUp, silent), ","))
	}
	return nil
}

// check refuses what can be refused before any copy is built.
func (r *stoppedRun) check(ctx context.Context, g *stoppedGroup) error {
	if err := r.checkUnused(g); err != nil {
		return err
	}
	if !mayHoldData(r.Process, g.config) {
		return builder.CheckDir(g.copy)
	}
	if g.source.URL == "" {
		return g.errNoArchive()
	}
	if g.isOwn() {
		if err := g.chooseMembers(nil); err != nil {
			return err
		}
	}
	if err := g.open(ctx); err != nil {
		return err
	}
	if g.ownErr != nil {
		return fmt.Errorf("open the archive that the restored group would write: %w; "+
			"repair it, or set another archive.url on every data node", g.ownErr)
	}
	if err := r.checkTakeover(ctx, g); err != nil {
		return err
	}
	if r.scope == WholeCluster {
		if err := r.checkLocalCopy(ctx, g); err != nil {
			return err
		}
	}
	return builder.CheckDir(g.copy)
}

// checkUnused refuses a directory that a node has open, or that a committed restore is yet to fill.
func (r *stoppedRun) checkUnused(g *stoppedGroup) error {
	unfinished, err := g.dirs.Unfinished()
	if unfinished {
		return admin.RefusedErrorf("an earlier restore is committed, but not installed; start the node")
	}
	used, statErr := durable.Exists(r.FS, filepath.Join(g.dirs.Data, datadir.LockFile))
	if !used || err != nil {
		return cmp.Or(err, statErr)
	}
	lock, err := datadir.Lock(r.FS, g.dirs.Data)
	switch {
	case err == nil:
		return lock.Close()
	case r.Plan:
		r.out.Running = union(r.out.Running, []string{g.config.Node})
		return nil
	}
	return err
}

func (r *stoppedRun) checkTakeover(ctx context.Context, g *stoppedGroup) error {
	members := slices.Collect(maps.Values(r.memberAddrs()))
	members = slices.AppendSeq(members, maps.Values(r.Process.PeerAddrs(g.config)))
	if record, err := g.dirs.Members(g.dirs.Data); err == nil && (r.Plan || r.scope == OneNode) {
		for _, p := range record.Roster { // those that have joined may still run
			members = append(members, p.Addr)
		}
	}
	search := survivors.Search{Members: members, Dir: g.dirs.Data, Former: r.Former}
	takeover, err := search.Writers(ctx, g.own)
	aside, asideErr := g.dirs.Aside()
	if err := cmp.Or(err, asideErr); err != nil {
		return err
	}
	req := g.record.Request
	for _, dir := range append(aside, g.dirs.Data) {
		takeover.Held = takeover.Held || slices.Contains(req.Expected, g.dirs.History(dir))
	}
	// Only the restoring machine takes the archive over. This one may never have had the shard.
	takeover.Unknown = takeover.Unknown && (g.isOwn() || !g.config.Sharded())
	g.leftBehind, err = takeover.Check(g.config.Group, *req)
	return err
}

// checkLocalCopy requires consent to the loss of writes that only this machine may have.
func (r *stoppedRun) checkLocalCopy(ctx context.Context, g *stoppedGroup) error {
	req := g.record.Request
	history := g.dirs.History(g.dirs.Data)
	isSource := slices.Contains(req.Source, history) || (history == "" && len(req.Source) == 0)
	holder := g.own
	if isSource {
		holder = g.copy.Archive
	}
	var archived wal.Position
	if isSource || slices.Contains(req.Expected, history) {
		var err error
		if archived, err = restorableEnd(ctx, holder); err != nil {
			return err
		}
	}
	local := g.readLocalCopy(archived)
	local.ContinuesSource = local.ContinuesSource && slices.Contains(req.Source, history)
	givenUp, err := local.MayVacate()
	if err != nil && !isSource && len(r.out.Running) > 0 && archived.LSN > 0 {
		return nil // in a plan: the stop will archive those writes
	}
	g.givenUp = givenUp
	if givenUp && local.Unarchived > 0 {
		r.out.GivenUp[g.config.Group] = local.Unarchived
	}
	return err
}

// restorableEnd returns the end of an archive, or zero if nothing leads to its log.
func restorableEnd(ctx context.Context, ar *archive.Archive) (wal.Position, error) {
	if ar.Generation() > 1 {
		if found, err := ar.HasBase(ctx); !found {
			return wal.Position{}, err
		}
	}
	return ar.Latest(ctx)
}

// readLocalCopy compares this machine's data with the end of its archive.
func (g *stoppedGroup) readLocalCopy(archived wal.Position) rules.LocalCopy {
	d := g.dirs
	c := rules.LocalCopy{
		Node: g.config.Node, Dir: d.Data, GiveUp: g.o.GiveUp, Sharded: d.Shard,
		Joined: len(g.o.Process.Join) > 0,
	}
	hasLog, logErr := durable.Exists(d.FS, d.Log(d.Data))
	hasState, stateErr := durable.Exists(d.FS, filepath.Join(d.Files(d.Data), datadir.State))
	if !hasLog && !hasState { // an empty machine, or a witness of the group
		c.Unreadable = errors.Join(logErr, stateErr)
		return c
	}
	members, err := d.Members(d.Data)
	if err != nil || (members.Epoch == 0 && members.Cluster.Final) { // restored, and never active
		c.Unreadable = err
		return c
	}
	count := func(f *wal.Frame) error {
		return f.Each(func(record wal.Record) error {
			if record.Kind.Effects() && (wal.Position{Epoch: f.Epoch, LSN: record.LSN}).Ahead(archived) {
				c.Unarchived++
			}
			return nil
		})
	}
	log, err := wal.Verify(d.FS, d.Log(d.Data), wal.VerifyOptions{OnFrame: count})
	c.Unreadable = err
	c.ContinuesSource = log.Start.LSN <= archived.LSN
	if !c.ContinuesSource {
		c.Unarchived += uint64(log.Start.LSN - archived.LSN)
	}
	return c
}
