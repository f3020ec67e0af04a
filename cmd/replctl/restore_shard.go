package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/archive/restore"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/platform"
	"repld/internal/kv"
	"repld/internal/migrate"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/operate/shardrestore"
	"repld/wal"
)

// shardRestoreFlags are the flags that only --in-place has.
type shardRestoreFlags struct {
	members []string
	alone   bool
}

// shardRestore restores one group of a sharded cluster into that cluster.
type shardRestore struct {
	*app
	process, settings *config.Config // of the node, and of the group
	options           restore.Options
	record            shardrestore.Record
	// node is nil if the copy goes to the directory of a stopped node. Otherwise it is built beside
	// that directory, and the node installs it.
	node *admin.Client
	// members is nil if the group cannot add members, and starts with the configured ones.
	members []shardrestore.Member
	// current is the group as the running node saw it before the restore.
	current admin.GroupPlacement
	history string // of the restored copy
}

// shardRestoreResult is the result of replctl restore --in-place.
type shardRestoreResult struct {
	restore.NodeResult
	Serving bool     `json:"serving"`           // the restored group serves clients
	Members []string `json:"members,omitempty"` // that the group has, or will get
	Missing []string `json:"missing,omitempty"` // those of Members that have not been added yet
}

func (a *app) restoreShard(ctx context.Context, f archiveFlags, o restore.Options, flags shardRestoreFlags, latest bool) (err error) {
	if a.config == "" || a.group == "" {
		return usageError("--in-place needs --config and --group")
	}
	ctx, cancel := a.withTimeout(ctx)
	defer cancel()
	s := &shardRestore{app: a, options: o, record: shardrestore.Record{Forced: o.Force, Alone: flags.alone}}
	if o.Dir == "" {
		if s.node, err = a.client(); err != nil {
			return err
		}
		defer s.node.Close()
	}
	if err := s.plan(ctx, flags.members, latest && f == archiveFlags{}); err != nil {
		return err
	}
	result, err := s.buildCopy(ctx, f, latest)
	if err != nil {
		return withRestoreCode(err)
	}
	out := shardRestoreResult{NodeResult: restore.NodeResult{Result: result, Groups: []restore.Result{result}}}
	for _, m := range s.members {
		if out.Members = append(out.Members, m.Name); m.Name != result.Node {
			out.Missing = append(out.Missing, m.Name)
		}
	}
	if s.node != nil {
		if err := s.install(ctx); err != nil {
			return err
		}
		err = s.awaitCompletion(ctx, &out)
	} else if result.PartialImport {
		err = &exitCodeError{code: exitDegraded, err: errPartialImportInPlace}
	}
	return cmp.Or(a.emit(out, func(w io.Writer) { s.print(w, out, latest) }), err)
}

// plan checks the request and chooses the members. It changes nothing. toOwnEnd is set if the
// target is the end of the archive that the group writes.
func (s *shardRestore) plan(ctx context.Context, named []string, toOwnEnd bool) (err error) {
	if s.process, err = s.loadConfig(); err != nil {
		return err
	}
	if s.settings, err = s.process.ForGroup(s.group); err != nil {
		return usageError("%v (use --group NAME)", err)
	}
	c, o := s.settings, &s.options
	o.Cluster, o.Node, o.Group, o.Files = c.Cluster, c.Node, c.Group, map[string][]byte{}
	selection := shardrestore.Selection{Group: c.Group, Node: c.Node, Named: named, First: c.FirstMembers()}
	switch abs, _ := filepath.Abs(o.Dir); {
	case !c.Sharded():
		return usageError("--in-place is for one group of a sharded cluster; use --as NAME")
	case s.process.Role == config.RoleWitness:
		return usageError("node %s is a witness; run the command on a data node", c.Node)
	case s.node == nil && abs != c.Data:
		return usageError("with --in-place, omit DIR, or give %s", c.Data)
	case s.node == nil:
		return s.chooseMembers(selection)
	}
	if selection.Placement, err = s.node.Placement(ctx); notRunning(err) {
		return fmt.Errorf("%w; start the node, or stop all members and give the directory %s", err, c.Data)
	} else if err != nil {
		return err
	}
	if _, err := admin.InstallRestored.Call(ctx, s.node.ForGroup(s.group), admin.InstallRequest{Plan: true}, nil); exitCodeOf(err) == exitUsage {
		return fmt.Errorf("node %s runs an older release than replctl; restart it, or stop all members and give the directory %s", c.Node, c.Data)
	} else if err != nil {
		return err
	}
	if err := s.chooseMembers(selection); err != nil {
		return err
	}
	g, _ := selection.Placement.FindGroup(s.group)
	s.current, s.record.Replaces = g, g.Histories
	return shardrestore.CheckConsent(selection, s.members, s.record, toOwnEnd)
}

// chooseMembers makes the local node the only member, with the others to be added.
func (s *shardRestore) chooseMembers(selection shardrestore.Selection) (err error) {
	c := s.settings
	if !c.HasToJoin() && c.Token.Store != config.StoreRaft {
		return s.checkConfiguredMembers(selection)
	}
	selection.Addrs = map[string]string{c.Node: s.process.PeerAddr()}
	for _, p := range slices.Concat(s.process.Peers, c.Peers) {
		selection.Addrs[p.Name] = p.Addr
	}
	if s.members, err = selection.Members(); err != nil {
		return err
	}
	var peers []config.Peer
	for _, m := range s.members {
		p := config.Peer{Name: m.Name, Addr: m.Addr}
		if i := slices.IndexFunc(s.process.Peers, func(x config.Peer) bool { return x.Name == m.Name && x.Addr == m.Addr }); i >= 0 {
			p.More, p.Heartbeat = s.process.Peers[i].More, s.process.Peers[i].Heartbeat
		}
		if m.Witness {
			p.Role = config.RoleWitness
		}
		peers = append(peers, p)
		s.options.Roster = append(s.options.Roster, failover.Peer{Name: p.Name, Addr: p.Addr, More: p.More, Heartbeat: p.Heartbeat, Witness: m.Witness})
	}
	restored, err := s.process.RestoredSettings(c, peers)
	if err != nil {
		return usageError("%v", err)
	}
	if restored.Token.Store != config.StoreRaft {
		return s.checkConfiguredMembers(selection)
	}
	s.options.Files[filepath.Base(c.InvitationPath())], err = restored.Invitation(c.Node, peers)
	return err
}

// checkConfiguredMembers checks a restore of a group whose token is not in its own Raft log. Such a
// token belongs to the former history, or does not allow adding members.
func (s *shardRestore) checkConfiguredMembers(selection shardrestore.Selection) error {
	switch c := s.settings; {
	case s.node != nil || selection.Named != nil:
		return usageError("without token.store raft, %s is restored to its configured members while they are stopped; see docs/operating/cluster-mode.md", c.Group)
	case len(c.Join) > 0 || c.Role == config.RoleWitness:
		return usageError("%s would wait to join %s: list it in peers and in the group's nodes, and move %s and %s away", c.Node, c.Group, c.Data, c.RemovedDir())
	}
	return nil
}

// buildCopy restores the group's data, and leaves it where the node finds it.
func (s *shardRestore) buildCopy(ctx context.Context, f archiveFlags, latest bool) (r restore.Result, err error) {
	c, o, own := s.settings, s.options, f == archiveFlags{}
	if _, err := s.fillArchiveFlags(ctx, &f); err != nil {
		return r, err
	}
	if s.node != nil {
		o.Dir, o.Force, o.Reserve = c.RestoringDir(), false, max(1, int64(s.process.Disk.Reserve))
		if err := removeUnlessLocked(o.Dir); err != nil { // left by an earlier run
			return r, err
		}
	}
	o.Of, o.HasPartialImport = f.cluster, s.inspectCopy
	if err := restore.Prepare(ctx, &o, f.options()); err != nil {
		return r, err
	}
	if err := s.addArchivedHistories(ctx, o.Archive); err != nil {
		return r, err
	}
	needed, err := s.awaitArchive(ctx, o, latest, own)
	if err != nil {
		return r, err
	}
	s.record.Add = slices.DeleteFunc(slices.Clone(s.members), func(m shardrestore.Member) bool { return m.Name == c.Node })
	o.Files[shardrestore.RecordFile] = s.record.Encode()
	if r, err = restore.Run(ctx, o); s.node == nil {
		return r, err
	}
	if err == nil && !r.Ends.IsZero() && r.Position.LSN < needed {
		err = &exitCodeError{exitRefused, fmt.Errorf("the archive may lack writes from before the target time, so nothing was changed; "+
			"see replctl status %s on a node that has its data, or give those up too with --to-lsn %d", s.group, r.Position.LSN)}
	}
	if err != nil {
		return r, errors.Join(err, removeUnlessLocked(o.Dir))
	}
	if needed != 0 && s.current.Open {
		r.Ends = time.Time{} // nothing is missing
	}
	r.Dir = c.Data
	return r, filepath.WalkDir(o.Dir, func(path string, _ fs.DirEntry, err error) error {
		platform.InheritOwner(path)
		return err
	})
}

// archivePatience is how much longer than archive.interval a restore waits for the archive.
const archivePatience = 30 * time.Second

// unknownEnd stands for the end of a log that exists, but that the node cannot ask for.
const unknownEnd = wal.LSN(math.MaxUint64)

// awaitArchive waits until the group's archive has the writes before the target time, because
// --force gives up only later ones (R26). It returns the LSN that a copy must reach if the archive
// ends before that time, or 0 if no running node has records of the archive's history. own is set
// if the operator has not named the archive.
func (s *shardRestore) awaitArchive(ctx context.Context, o restore.Options, latest, own bool) (needed wal.LSN, err error) {
	owners, err := o.Archive.Owners(ctx)
	g := s.current
	hasData := s.node != nil && g.State != admin.SlotsUnknown && g.State != admin.SlotsUnclaimed
	holdsGroup := slices.ContainsFunc(owners, func(id string) bool { return slices.Contains(g.Histories, id) })
	switch {
	case err == nil && hasData && len(g.Histories) == 0 && !o.ToTime.IsZero():
		return unknownEnd, nil // the data is on a node that this one does not ask
	case err == nil && own && hasData && !holdsGroup && len(owners) > 0 && len(g.Histories) > 0:
		return 0, &exitCodeError{exitRefused, fmt.Errorf("the archive holds an earlier history of %s, and none of its current writes, "+
			"so nothing was changed; to return to that history, name it with --generation", s.group)}
	case err != nil || !holdsGroup:
		return 0, err
	case latest && g.Open && g.State == admin.SlotsServing:
		return 0, shardrestore.RefuseLatest(s.group)
	case o.ToTime.IsZero() || !hasData:
		return 0, nil
	}
	for began, told := time.Now(), false; ; told = true {
		st, err := s.node.ForGroup(s.group).Status(ctx, false)
		if err != nil {
			return 0, err
		}
		advancing := false
		for _, n := range st.Nodes {
			needed = max(needed, n.Durable.LSN)
			a := n.Archive
			if a == nil || !a.Archives || a.Error != "" || st.Active == "" {
				continue
			}
			if a.Archived.LSN != 0 && (a.LagRecords == 0 || a.LagSeconds < max(time.Since(o.ToTime), time.Since(began)).Seconds()) {
				return a.Archived.LSN, nil
			}
			advancing = true
		}
		for _, m := range g.CurrentMembers() {
			asked := slices.ContainsFunc(st.Nodes, func(n admin.NodeStatus) bool { return n.Node == m.Node && n.Error == "" })
			if !advancing && m.Online && !m.Witness && !asked {
				return unknownEnd, nil
			}
		}
		if !advancing || time.Since(began) > s.settings.Archive.Interval+archivePatience {
			return needed, nil
		}
		if !told {
			o.Progress("waiting until the archive has the writes before the target time", 0)
		}
		select {
		case <-time.After(memberPollInterval):
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
}

// inspectCopy refuses a copy that could not serve in the place of the group (R23), and reports
// whether it ends inside an import.
func (s *shardRestore) inspectCopy(state *kv.ReadView) (partial bool, err error) {
	record, found, err := state.Setting(shardrestore.SlotsSetting)
	if found {
		err = shardrestore.CheckSlots(record, s.settings.SlotSpace, s.group)
	}
	if err == nil {
		partial, err = migrate.HasPartialImport(state)
	}
	switch {
	case err != nil:
		return false, err
	case s.node != nil && (partial || !found):
		return false, &exitCodeError{exitRefused, errors.New("the recovery target is inside an import, or before the group served, " +
			"so nothing was changed; choose another target")}
	}
	return partial, nil
}

func removeUnlessLocked(dir string) error {
	if !durable.Exists(vfs.Default, dir) {
		return nil
	}
	lock, err := datadir.Lock(vfs.Default, dir)
	if err != nil {
		return fmt.Errorf("another restore of the group is running: %w", err)
	}
	return errors.Join(lock.Close(), os.RemoveAll(dir))
}

// addArchivedHistories records that the copy replaces the history that it comes from, and the one
// that the group's own archive holds.
func (s *shardRestore) addArchivedHistories(ctx context.Context, source *archive.Archive) error {
	ids, err := source.Owners(ctx)
	if err != nil {
		return err
	}
	if s.settings.Archive.URL != "" {
		own, err := s.openArchive(ctx, new(archiveFlags))
		var more []string
		if err == nil {
			more, err = own.Owners(ctx)
		}
		if ids = append(ids, more...); err != nil && !errors.Is(err, archive.ErrNotFound) {
			s.options.Progress("warning: the group's own archive cannot be read, and may refuse the restored group: "+err.Error(), 0)
		}
	}
	s.record.Replaces = slices.Compact(slices.Sorted(slices.Values(append(ids, s.record.Replaces...))))
	return nil
}

const (
	memberPollInterval = 250 * time.Millisecond
	// memberPatience is how long the command waits while no member is being added.
	memberPatience = 15 * time.Second
)

// install has the node replace the group with the copy.
func (s *shardRestore) install(ctx context.Context) error {
	m, err := failover.ReadMembers(vfs.Default, s.settings.MembersPath(s.settings.RestoringDir()))
	if err != nil {
		return err
	}
	s.history = m.Cluster.ID
	_, err = admin.InstallRestored.Call(ctx, s.node.ForGroup(s.group), admin.InstallRequest{}, nil)
	switch exitCodeOf(err) {
	case exitOK:
		return nil
	case exitRefused, exitUsage:
		return errors.Join(err, removeUnlessLocked(s.settings.RestoringDir()))
	}
	return fmt.Errorf("%w; if the node has admitted the copy, it continues by itself: see replctl slots status", err)
}

// awaitCompletion waits until the other members are added and the new history has a backup. The
// node does both without this command.
func (s *shardRestore) awaitCompletion(ctx context.Context, out *shardRestoreResult) error {
	for progressAt, last := time.Now(), ""; ; {
		waits, advancing, err := s.pending(ctx, out)
		switch {
		case err != nil || waits == "":
			return err
		case waits != last:
			s.options.Progress("waiting: "+waits, 0)
			last, progressAt = waits, time.Now()
		case advancing:
			progressAt = time.Now()
		case time.Since(progressAt) > memberPatience:
			code := exitDegraded
			if !out.Serving {
				code = exitNoActive
			}
			return &exitCodeError{code, fmt.Errorf("%s is restored, but %s; the node continues by itself, see replctl status %[1]s", s.group, waits)}
		}
		select {
		case <-time.After(memberPollInterval):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// pending returns what the restored group lacks, and whether the node is working on that.
func (s *shardRestore) pending(ctx context.Context, out *shardRestoreResult) (waits string, advancing bool, err error) {
	p, err := s.node.Placement(ctx)
	if err != nil {
		return "", false, err
	}
	g, _ := p.FindGroup(s.group)
	if len(g.Histories) > 0 && !slices.Contains(g.Histories, s.history) {
		return "", false, fmt.Errorf("another restore of %s has prevailed; this copy is in %s", s.group, s.settings.ReplacedDir())
	}
	out.Serving = g.Open && g.State == admin.SlotsServing
	out.Missing = slices.DeleteFunc(out.Missing, func(node string) bool {
		m, _ := g.FindMember(node)
		advancing = advancing || m.Stage == admin.StageJoining && m.Online
		return m.Stage == admin.StageMember
	})
	if len(out.Missing) > 0 {
		return "it has yet to add " + strings.Join(out.Missing, " and "), advancing, nil
	}
	if !out.Serving {
		return "it does not serve yet", false, nil
	}
	st, err := s.node.ForGroup(s.group).Status(ctx, false)
	for _, n := range st.Nodes {
		switch a := n.Archive; {
		case a == nil || !a.Archives:
		case a.Error != "":
			return "it cannot archive: " + a.Error, false, nil
		case a.Backup.Created.IsZero():
			return "its new history has no backup yet", a.Gap != 0 && !slices.Contains(n.AlarmNames, "backup"), nil
		}
	}
	return "", false, err
}

func (s *shardRestore) print(w io.Writer, out shardRestoreResult, latest bool) {
	restoreText(w, out.Result, latest)
	switch missing := strings.Join(out.Missing, ", "); {
	case out.Members == nil:
		fmt.Fprintf(w, "  start the group's nodes, then run replctl promote %s with the same --group\n", out.Node)
	case s.node == nil:
		fmt.Fprintf(w, "  start the group's nodes: %s then becomes the active, and adds %s\n", out.Node, missing)
	case missing != "":
		fmt.Fprintf(w, "  %s is the active, and has yet to add %s\n", out.Node, missing)
	default:
		fmt.Fprintf(w, "  the group has the members %s\n", strings.Join(out.Members, ", "))
	}
	fmt.Fprintf(w, "  nodes that learn of the restore move their former copies to %s\n", s.settings.ReplacedDir())
	fmt.Fprintln(w, "  former members that reach no other node are not fenced: stop them permanently")
}
