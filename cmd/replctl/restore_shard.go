package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/base/plural"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/operate/escape"
	"repld/internal/restore/builder"
	"repld/internal/restore/inplace"
	"repld/internal/restore/rules"
)

// shardRestoreFlags are the flags that only --in-place has.
type shardRestoreFlags struct {
	members []string
	giveUp  []string
	alone   bool
	plan    bool
}

// restoreShard restores one group of a sharded cluster into that cluster, and prints the result.
func (a *app) restoreShard(ctx context.Context, f archiveFlags, target builder.Options, flags shardRestoreFlags, latest bool) (err error) {
	if a.config == "" || a.group == "" {
		return usageError("--in-place needs --config and --group")
	}
	ctx, cancel := a.withTimeout(ctx)
	defer cancel()
	if flags.plan && target.Dir != "" {
		return usageError("--plan asks the running nodes; omit DIR")
	}
	o := inplace.Options{
		Copy: target, Latest: latest, FromOwnArchive: f == archiveFlags{},
		Members: flags.members, GiveUp: flags.giveUp, Alone: flags.alone, PlanOnly: flags.plan,
	}
	if target.Dir == "" {
		if o.Node, err = a.client(); err != nil {
			return err
		}
		defer o.Node.Close()
	}
	if err := a.configureShardRestore(&o); err != nil {
		return err
	}
	planned, err := inplace.Plan(ctx, o)
	if err != nil {
		return err
	}
	if _, err := a.fillArchiveFlags(ctx, &f); err != nil {
		return err
	}
	out, err := planned.Run(ctx, f.options())
	if out == nil {
		return withRestoreCode(err)
	}
	return cmp.Or(a.emit(*out, func(w io.Writer) { shardRestoreText(w, *out, o) }), err)
}

// configureShardRestore completes o from the node's configuration.
func (a *app) configureShardRestore(o *inplace.Options) error {
	process, err := a.loadConfig()
	if err != nil {
		return err
	}
	c, err := process.ForGroup(a.group)
	if err != nil {
		return usageError("%v (use --group NAME)", err)
	}
	switch abs, _ := filepath.Abs(o.Copy.Dir); {
	case !c.Sharded():
		return usageError("--in-place needs several shards; use --as NAME or --whole-cluster")
	case process.Role == config.RoleWitness:
		return usageError("node %s is a witness; run the command on a data node", c.Node)
	case o.Node == nil && abs != c.Data:
		return usageError("with --in-place, omit DIR, or give %s", c.Data)
	}
	o.Copy.Cluster, o.Copy.Node, o.Copy.Group = c.Cluster, c.Node, c.Group
	l, err := selectGroup(process.Locations(), c.Group)
	own := archiveFlags{}.forGroup(l)
	o.Group = shardSettings{process, c}.group(own.options())
	return err
}

// shardSettings translates the configuration for package inplace.
type shardSettings struct {
	process, settings *config.Config // of the node, and of the group
}

// group describes the group, which writes the archive own.
func (s shardSettings) group(own archive.Options) inplace.Group {
	c := s.settings
	g := inplace.Group{
		SlotSpace:    c.SlotSpace,
		Slots:        c.SlotSet(),
		FirstMembers: c.FirstMembers(),
		DataDir:      c.Data,
		RestoringDir: c.RestoringDir(),
		ReplacedDir:  c.ReplacedDir(),
		DiskReserve:  int64(s.process.Disk.Reserve),
		Members: inplace.MemberSettings{
			Fixed:      !c.HasToJoin() && c.Token.Store != config.StoreRaft,
			WouldJoin:  len(c.Join) > 0 || c.Role == config.RoleWitness,
			RemovedDir: c.RemovedDir(),
			Addrs:      s.process.PeerAddrs(c),
			Invite:     s.invite,
		},
	}
	if own.URL != "" {
		g.OpenArchive = func(ctx context.Context) (*archive.Archive, error) {
			return archive.Open(ctx, own)
		}
	}
	return g
}

// invite implements [inplace.MemberSettings.Invite].
func (s shardSettings) invite(members []rules.Member) (out inplace.Membership, err error) {
	c := s.settings
	var peers []config.Peer
	for _, m := range members {
		p := s.process.PeerAt(m.Name, m.Addr)
		if m.Witness {
			p.Role = config.RoleWitness
		}
		peers = append(peers, p)
		out.Roster = append(out.Roster, failover.Peer{
			Name: p.Name, Addr: p.Addr, More: p.More, Heartbeat: p.Heartbeat, Witness: m.Witness,
		})
	}
	restored, err := s.process.RestoredSettings(c, peers)
	if err != nil {
		return out, usageError("%v", err)
	}
	if restored.Token.Store != config.StoreRaft {
		return out, nil
	}
	invitation, err := restored.Invitation(c.Node, peers)
	out.Files = map[string][]byte{filepath.Base(c.InvitationPath()): invitation}
	return out, err
}

func shardRestoreText(w io.Writer, out inplace.Result, o inplace.Options) {
	if o.PlanOnly {
		fmt.Fprintf(w, "would restore %s to LSN %d, or further if a node has more before the target\n",
			out.Group, out.Position.LSN)
		givenUpText(w, *out.Branch, "would give up")
		fmt.Fprintln(w, "  nothing was changed; the count covers what the open copies have applied")
		return
	}
	restoreText(w, out.Result, false)
	if b := out.Branch; b != nil {
		givenUpText(w, *b, "gave up")
		if b.NotSaved != "" {
			fmt.Fprintf(w, "  those records are only in the former copies: %s\n", escape.Line(b.NotSaved))
		} else if b.Records > 0 {
			fmt.Fprintf(w, "  to recover some, run replctl salvage list --group %s here\n", out.Group)
		}
	}
	switch missing := strings.Join(out.Missing, ", "); {
	case out.Members == nil:
		fmt.Fprintf(w, "  start the group's nodes, then run replctl promote %s with the same --group\n", out.Node)
	case o.Node == nil:
		fmt.Fprintf(w, "  start the group's nodes: %s then becomes the active, and adds %s\n", out.Node, missing)
	case missing != "":
		fmt.Fprintf(w, "  %s is the active, and has yet to add %s\n", out.Node, missing)
	default:
		fmt.Fprintf(w, "  the group has the members %s\n", strings.Join(out.Members, ", "))
	}
	fmt.Fprintf(w, "  nodes that learn of the restore move their former copies to %s\n", o.Group.ReplacedDir)
	if out.Branch == nil || len(out.Branch.GivenUp) > 0 {
		fmt.Fprintln(w, "  stop the nodes that are given up: they are fenced only once they reach "+
			"another node or the archive")
	}
}

func givenUpText(w io.Writer, b admin.Branch, verb string) {
	if b.Records > 0 {
		fmt.Fprintf(w, "  %s %s after LSN %d\n", verb, plural.Count(b.Records, "record"), b.Fork)
	}
	if len(b.Discarded) > 0 {
		fmt.Fprintf(w, "  %s the whole history on %s\n", verb, strings.Join(b.Discarded, ", "))
	}
	if len(b.GivenUp) > 0 {
		fmt.Fprintf(w, "  %s any writes that are only on %s\n", verb, strings.Join(b.GivenUp, ", "))
	}
}
