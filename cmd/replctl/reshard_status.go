package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/reshard/plan"
	"repld/internal/reshard/protocol"
)

// reshardReport is the result of replctl reshard status. A cluster that a reshard has filled can
// later be the source of another, so it may have both parts.
type reshardReport struct {
	protocol.Status                       // of the reshard into this cluster
	Groups          []protocol.GroupState `json:"groups"` // of this cluster
}

func (r reshardCommands) statusCmd() *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show the progress of a reshard, on either cluster",
		Long: `On the new cluster, show the phase and the groups of both clusters. On the old one, show the state of
each group:

  attached  it serves, and is being copied
  sealed    it holds its clients until the new cluster has decided
  in doubt  it holds its clients, because it has lost data that may have included a seal
  moved     it redirects its clients
  retired   it refuses its clients

The exit code is 3 if an old group holds its clients, or a group reports a problem or does not answer.`,
		Example: "  replctl reshard status\n  replctl reshard status -o json",
		Args:    cobra.NoArgs,
		RunE: r.run(func(ctx context.Context, c *reshardClient) error {
			var report reshardReport
			var err error
			report.Status, err = c.controlWithin(ctx, statusPatience, protocol.ControlRequest{Do: protocol.DoStatus})
			if exitCodeOf(err) == exitUsage {
				return err
			}
			// The states have the failures.
			report.Groups, _ = c.local(ctx, statusPatience, protocol.LocalRequest{})
			if err == nil {
				report.noteRollbacks()
			}
			return cmp.Or(r.app.emit(report, report.write), err, exitSilently(report.exitCode()))
		}),
	}
}

// noteRollbacks gives a problem to the groups whose rollback no coordinator reports, because the
// reshard is over as far as the first group knows.
func (r reshardReport) noteRollbacks() {
	for i, g := range r.Groups {
		if r.isOver() && plan.Answered(g) && !isSource(g) {
			r.Groups[i].Problem = cmp.Or(r.rollbackOf(i), g.Problem)
		}
	}
}

func (r reshardReport) isOver() bool {
	return r.Phase == "" || r.Phase == protocol.Aborted || r.Phase == protocol.Done
}

// rollbackOf compares group i with the others, which must all be in the same reshard.
func (r reshardReport) rollbackOf(i int) string {
	g := r.Groups[i]
	own := admin.ValueOrZero(g.Target)
	otherIs := func(phase protocol.Phase) bool {
		return slices.ContainsFunc(r.Groups, func(other protocol.GroupState) bool {
			return other.Target != nil && other.Target.Phase == phase && other.Target.ID != own.ID
		})
	}
	const lost = "it was taken back to before the reshard, and lacks the copied keys: "
	switch done := r.Phase == protocol.Done; {
	case done && own.ID != r.ID, i == 0 && otherIs(protocol.Open):
		return lost + "keep the old cluster's data, and restore this group to a later point; see docs/operating/reshard.md"
	case done && isClosedTarget(g):
		return fmt.Sprintf("it was taken back into the copy, and is closed: keep the data of %s, "+
			"start it, and repeat replctl reshard retire", r.Plan.From.Name)
	case i == 0 && otherIs(protocol.Copying):
		return lost + "run replctl reshard release --allow-data-loss here, release on the old cluster, and start again"
	}
	return ""
}

// showsGroups reports whether this cluster's groups know something that the coordinator's status
// lacks.
func (r reshardReport) showsGroups() bool {
	return slices.ContainsFunc(r.Groups, func(g protocol.GroupState) bool {
		return isSource(g) || r.Phase == "" && (g.Problem != "" || isClosedTarget(g))
	})
}

func (r reshardReport) write(w io.Writer) {
	outdates := func(g protocol.GroupState) bool { return isSource(g) || g.Problem != "" }
	if r.isOver() && slices.ContainsFunc(r.Groups, outdates) {
		r.Phase = "" // what it says about the cluster that serves may no longer be true
	}
	if r.Phase != "" {
		writeReshard(w, r.Status)
	}
	switch {
	case r.showsGroups() && r.Phase != "":
		fmt.Fprintln(w)
		fallthrough
	case r.showsGroups():
		writeOwnGroups(w, r.Groups)
	case r.Phase == "":
		fmt.Fprintln(w, "this cluster takes part in no reshard")
	}
}

func (r reshardReport) exitCode() int {
	if len(reshardProblems(r.Status))+len(groupProblems("", r.Groups)) > 0 || r.Phase == protocol.Unsure {
		return exitDegraded
	}
	return exitOK
}

// isSource reports whether a reshard copies g, or has replaced it.
func isSource(g protocol.GroupState) bool {
	return g.Source != nil && g.Source.Phase != "" && g.Source.Phase != protocol.Ended
}

func isClosedTarget(g protocol.GroupState) bool {
	return g.Target != nil && (g.Target.Phase == protocol.Copying || g.Target.Phase == protocol.Ended)
}
