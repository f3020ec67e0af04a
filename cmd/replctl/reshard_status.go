package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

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

// noteRollbacks gives a problem to the groups whose rollback no coordinator reports.
func (r reshardReport) noteRollbacks() {
	if r.Phase == "" {
		noteLostCoordinator(r.Groups)
	}
	for i, g := range r.Groups {
		if r.Phase == protocol.Done && isClosedTarget(g) {
			r.Groups[i].Problem = fmt.Sprintf("it was taken back into the copy, and is closed: keep the data of %s, "+
				"start it, and repeat replctl reshard retire", r.Plan.From.Name)
		}
	}
}

// noteLostCoordinator gives the first group a problem if it has been taken back to before the
// reshard that the other groups are in. No coordinator is left to report that.
func noteLostCoordinator(groups []protocol.GroupState) {
	in := func(phase protocol.Phase) bool {
		return slices.ContainsFunc(groups, func(g protocol.GroupState) bool { return g.Target != nil && g.Target.Phase == phase })
	}
	const lost = "it has lost all that it had of the reshard, and serves without the copied keys: "
	switch first := &groups[0]; {
	case !plan.Answered(*first), first.Target != nil, isSource(*first):
	case in(protocol.Copying):
		first.Problem = lost + "run replctl reshard release --allow-data-loss here, release on the old cluster, and start again"
	case in(protocol.Open):
		first.Problem = lost + "restore it to a later point, or see \"Going back\" in docs/operating/reshard.md"
	}
}

// showsGroups reports whether this cluster's groups know something that the coordinator's status
// lacks.
func (r reshardReport) showsGroups() bool {
	return slices.ContainsFunc(r.Groups, func(g protocol.GroupState) bool {
		return isSource(g) || r.Phase == "" && (g.Problem != "" || isClosedTarget(g))
	})
}

func (r reshardReport) write(w io.Writer) {
	if r.Phase == protocol.Done && (slices.ContainsFunc(r.Groups, isSource) || slices.ContainsFunc(r.Groups, isClosedTarget)) {
		r.Phase = "" // it may no longer be true that this cluster serves, and that the old one can go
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
