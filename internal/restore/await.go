package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"repld/internal/base/sleep"
	"repld/internal/operate/admin"
)

const (
	// memberPatience is how long a restore waits while no member is being added.
	memberPatience = 15 * time.Second
	// archivePatience is how long it waits for the target to be archived.
	archivePatience = 30 * time.Second
	pollInterval    = 250 * time.Millisecond
)

// shortfall is what a restored group lacks. It is zero for a complete one.
type shortfall struct {
	text      string
	advancing bool // the nodes are working on it
}

// awaitAll waits for all groups. It returns the worst of their errors.
func awaitAll(ctx context.Context, groups []*runningGroup) error {
	errs := make([]error, len(groups))
	var waits sync.WaitGroup
	for i, g := range groups {
		waits.Go(func() { errs[i] = g.await(ctx) })
	}
	waits.Wait()
	for _, err := range errs {
		if err != nil && admin.CodeOf(err) != admin.CodeDegraded {
			return err
		}
	}
	return cmp.Or(errs...)
}

// await waits until the group has its members, and the archive can restore its new history. The
// nodes do both without a caller.
func (g *runningGroup) await(ctx context.Context) error {
	for progressAt, last := time.Now(), ""; ; {
		lacks, err := g.shortfall(ctx)
		switch {
		case ctx.Err() != nil:
			return g.incomplete(cmp.Or(last, "the command has not waited for its members"))
		case err != nil || lacks.text == "":
			return err
		case withoutCause(lacks.text) != withoutCause(last):
			g.o.Progress("waiting for group "+g.config.Group+": "+lacks.text, 0)
			last, progressAt = lacks.text, time.Now()
		case lacks.advancing:
			progressAt = time.Now()
		case time.Since(progressAt) > memberPatience:
			return g.incomplete(lacks.text)
		}
		if sleep.For(ctx, pollInterval) != nil {
			return g.incomplete(last)
		}
	}
}

// withoutCause removes the error from the text of a shortfall. That may differ at each attempt,
// which is no progress.
func withoutCause(text string) string {
	fact, _, _ := strings.Cut(text, ": ")
	return fact
}

func (g *runningGroup) incomplete(lacks string) error {
	code := admin.CodeDegraded
	if !g.result.Serving {
		code = admin.CodeNoActive
	}
	return &admin.Error{Code: code, Message: fmt.Sprintf(
		"group %s is restored, but %s; the nodes continue, see replctl status", g.config.Group, lacks)}
}

func (g *runningGroup) status(ctx context.Context) (admin.ClusterStatus, error) {
	if len(g.o.Process.Groups) == 0 {
		return g.node.Status(ctx, false)
	}
	return g.client().Status(ctx, false)
}

// serves reports whether the group is known to serve.
func (g *runningGroup) serves(ctx context.Context) bool {
	if g.config.Sharded() {
		p, _ := g.node.Placement(ctx)
		shard, _ := p.FindGroup(g.config.Group)
		return shard.Open && shard.State == admin.SlotsServing
	}
	st, _ := g.status(ctx)
	return slices.ContainsFunc(st.Nodes, isServing)
}

func isServing(n admin.NodeStatus) bool { return n.Role == admin.RoleActive && n.NotServing == "" }

func (g *runningGroup) shortfall(ctx context.Context) (lacks shortfall, err error) {
	st, err := g.status(ctx)
	if admin.CodeOf(err) == admin.CodeFailed {
		return shortfall{text: "it is not open yet"}, nil
	}
	g.result.WritesRefused = slices.ContainsFunc(st.Nodes, func(n admin.NodeStatus) bool {
		return n.AwaitedSalvage != ""
	})
	switch {
	case err != nil:
	case g.config.Sharded():
		lacks, err = g.shardShortfall(ctx)
	default:
		lacks = g.memberShortfall(st)
	}
	return cmp.Or(g.result.spaceShortfall(st), lacks, backupShortfall(st)), err
}

// spaceShortfall is set if the group only lacks members whose seeding has failed for space.
func (r *GroupResult) spaceShortfall(st admin.ClusterStatus) shortfall {
	var facts []string
	for _, s := range r.Shortages {
		failed := func(n admin.NodeStatus) bool { return slices.Contains(n.AlarmNames, "seeding "+s.Node) }
		if slices.Contains(r.Missing, s.Node) && slices.ContainsFunc(st.Nodes, failed) {
			facts = append(facts, s.String())
		}
	}
	if len(facts) < len(r.Missing) {
		return shortfall{}
	}
	return shortfall{text: strings.Join(facts, ", and ")}
}

func (g *runningGroup) shardShortfall(ctx context.Context) (shortfall, error) {
	p, err := g.node.Placement(ctx)
	if err != nil {
		return shortfall{}, err
	}
	out := &g.result
	shard, _ := p.FindGroup(g.config.Group)
	if !slices.Contains(shard.Histories, out.Branch.History) {
		if len(union(shard.Histories, out.Branch.Replaces)) > len(out.Branch.Replaces) {
			return shortfall{}, fmt.Errorf("another restore of %s has prevailed; this copy is in %s",
				g.config.Group, out.Replaced)
		}
		return shortfall{text: "it is not open yet"}, nil
	}
	out.Serving = shard.Open && shard.State == admin.SlotsServing
	joining := false
	for _, m := range shard.Members {
		joining = joining || (m.Stage == admin.StageJoining && m.Online)
		if m.Stage == admin.StageMember {
			out.Missing = slices.DeleteFunc(out.Missing, func(node string) bool { return node == m.Node })
		}
	}
	if out.Earlier && (joining || len(shard.CurrentMembers()) < shard.Size) {
		return shortfall{"it lacks members", joining}, nil
	}
	return out.shortfall(joining), nil
}

func (g *runningGroup) memberShortfall(st admin.ClusterStatus) shortfall {
	out := &g.result
	out.Serving = slices.ContainsFunc(st.Nodes, isServing)
	out.Missing = nil
	if len(st.Nodes) < len(out.Members) {
		out.Missing = out.Branch.Absent
	}
	seeding := false
	for _, n := range st.Nodes {
		if n.Error != "" || (n.Role != admin.RoleWitness && (n.Blank || !n.Voter)) {
			out.Missing = union(out.Missing, []string{n.Node})
			seeding = seeding || (n.Error == "" && n.Epoch > out.Branch.Epoch)
		}
	}
	return out.shortfall(seeding)
}

func (r *GroupResult) shortfall(adding bool) shortfall {
	switch {
	case len(r.Missing) > 0:
		return shortfall{"it has yet to add " + strings.Join(r.Missing, " and "), adding}
	case !r.Serving:
		return shortfall{text: "it does not serve yet"}
	}
	return shortfall{}
}

func backupShortfall(st admin.ClusterStatus) shortfall {
	for _, n := range st.Nodes {
		switch a := n.Archive; {
		case a == nil || !a.Archives:
		case a.Error != "":
			return shortfall{text: "it cannot archive: " + a.Error}
		case a.Backup.Created.IsZero() && !a.Inherited:
			return shortfall{"its new history has no backup yet", !slices.Contains(n.AlarmNames, "backup")}
		}
	}
	return shortfall{}
}

// awaitArchivedTarget waits until a serving group has archived the record of --to-lsn. Unlike a
// time, it cannot be reached from a node's log. The build reports an archive that still lacks it.
// For a time, it waits for the last checkpoint before that, so that the build can use it.
func (g *runningGroup) awaitArchivedTarget(ctx context.Context) error {
	needed := g.o.ToLSN
	for _, c := range g.dirs.Checkpoints() {
		if c.Created.Before(g.o.ToTime) {
			needed = c.Position.LSN
		}
	}
	if needed == 0 || g.o.namesArchive() {
		return nil
	}
	pending := func(n admin.NodeStatus) bool {
		a := admin.ValueOrZero(n.Archive)
		return a.Archives && a.Error == "" && a.Archived.LSN < needed && needed <= n.Committed
	}
	announce := sync.OnceFunc(func() { g.o.Progress("waiting until the target is archived", 0) })
	for began := time.Now(); time.Since(began) < archivePatience; {
		if st, _ := g.status(ctx); !slices.ContainsFunc(st.Nodes, pending) {
			break
		}
		announce()
		_, _ = g.ask(ctx, admin.InstallRequest{Step: admin.ArchiveLog}) // it only shortens the wait
		if err := sleep.For(ctx, pollInterval); err != nil {
			return err
		}
	}
	return nil
}
