package main

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/operate/escape"
)

func (a *app) nodeCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "node",
		Short: "List, add, remove and replace cluster members",
		Long: `Show the cluster membership, or change it without downtime.

Each command applies to all groups of the node in turn, unless --group selects one.`,
		Example: "  replctl node list\n  replctl node add d --addr 192.0.2.14:7600\n  replctl node remove c",
	}
	cmd.AddCommand(a.nodeListCmd(), a.nodeAddressCmd())
	for _, change := range []*cobra.Command{
		a.nodeRemoveCmd(), a.nodeAddCmd(), a.nodeReplaceCmd(),
	} {
		cmd.AddCommand(a.namesFolderUpdate(change))
	}
	return cmd
}

// nodeRow is a node as `node list` shows it.
type nodeRow struct {
	Node        string `json:"node"`
	Role        string `json:"role,omitempty"`
	Vote        bool   `json:"vote"`
	Address     string `json:"address,omitempty"`
	Incarnation string `json:"incarnation,omitempty"`
	State       string `json:"state"` // member, leaving, left or joining
	Error       string `json:"error,omitempty"`
}

func (a *app) nodeListCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List the nodes: role, vote, address, incarnation, state",
		Long: `List the nodes of the cluster as the local node knows them.

  VOTE         yes: the node votes in elections
  INCARNATION  id of its data directory; it changes when the disk is replaced
  STATE        member; leaving: replctl node remove is under way; left: it was removed;
               joining: replctl node add is under way`,
		Example: "  replctl node list\n  replctl node list -o json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.forEachGroup(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
				st, err := c.Status(ctx, false)
				if err != nil {
					return err
				}
				rows := nodeRows(st)
				return a.emit(rows, func(w io.Writer) { nodeTable(w, rows) })
			})
		},
	}
}

func nodeRows(st admin.ClusterStatus) []nodeRow {
	status := map[string]admin.NodeStatus{}
	for _, n := range st.Nodes {
		status[n.Node] = n
	}
	rows := make([]nodeRow, 0, len(st.Members))
	for _, m := range st.Members {
		n := status[m.Node]
		rows = append(rows, nodeRow{Node: m.Node, Role: n.Role, Vote: m.Vote, Address: cmp.Or(m.Addr, n.Address), Incarnation: n.Incarnation, State: m.Stage, Error: n.Error})
	}
	return rows
}

func nodeTable(w io.Writer, nodes []nodeRow) {
	var rows [][]string
	for _, n := range nodes {
		vote, role := "no", dashIfEmpty(n.Role)
		if n.Vote {
			vote = "yes"
		}
		if n.Error != "" {
			role = "? (unreachable)"
		}
		rows = append(rows, []string{n.Node, role, vote, dashIfEmpty(n.Address), dashIfEmpty(n.Incarnation), n.State})
	}
	writeTable(w, []string{"NODE", "ROLE", "VOTE", "ADDRESS", "INCARNATION", "STATE"}, rows)
}

func (a *app) nodeRemoveCmd() *cobra.Command {
	var req admin.RemoveNodeRequest
	cmd := &cobra.Command{
		Use:   "remove NODE",
		Short: "Permanently remove a running or failed node, without downtime",
		Long: `Remove NODE, whether or not it is running. Clients of the other nodes are not affected.

NODE first leaves the sync set, then loses its vote, and finally stops. It serves no clients after
that and is rejected if it returns. Its data is not deleted.
The configuration of the other nodes may continue to list it.

In a sharded cluster, first move the machine's groups away with replctl group move. The command
then makes the other nodes stop polling and trusting it.

You can interrupt or repeat the command. The active, or its successor, completes the removal.

The removal is refused (exit code 5) if NODE is the active, another node is leaving, too few nodes
are reachable, or the cluster would lose its ability to fail over, as it does with two data nodes
unless sync.policy is shrink. Without that policy, the last standby can leave only if no other node
remains, or after replctl promote --sync 0.`,
		Example: `  replctl node remove d --plan
  replctl node remove d
  replctl node remove b --without-failover     # leaves a single node`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Node = args[0]
			if done, err := a.removeIdleMachine(cmd.Context(), req); done || err != nil {
				return err
			}
			return a.forEachGroupOf(cmd.Context(), req.Node, func(ctx context.Context, c *admin.Client) error {
				out, err := admin.RemoveNode.Call(ctx, c, req, a.showProgress)
				if err != nil {
					return err
				}
				return a.emitMembershipChange(out, out.Node+" would not be removed", out.Reasons, func(w io.Writer) { printRemoveResult(w, out) })
			})
		},
	}
	cmd.Flags().BoolVar(&req.Plan, "plan", false, "dry run: show what would happen")
	cmd.Flags().BoolVar(&req.WithoutFailover, "without-failover", false, "remove the node even if no node could take over afterwards")
	return cmd
}

// emitMembershipChange prints the result of a membership change or its dry run. It calls text, or
// lists the reasons if the change is refused.
func (a *app) emitMembershipChange(result any, refusal string, reasons []string, text func(io.Writer)) error {
	if len(reasons) == 0 {
		return a.emit(result, text)
	}
	return cmp.Or(a.emit(result, func(w io.Writer) {
		fmt.Fprintf(w, "%s:\n", refusal)
		for _, why := range reasons {
			fmt.Fprintf(w, "  %s\n", escape.Line(why))
		}
	}), exitSilently(exitRefused))
}

func printRemoveResult(w io.Writer, out admin.RemoveNodeResult) {
	switch {
	case out.Already:
		fmt.Fprintf(w, "%s has left already\n", out.Node)
		return
	case out.Plan:
		fmt.Fprintf(w, "%s would be removed\n", out.Node)
	default:
		fmt.Fprintf(w, "%s has left the cluster; its data was not deleted\n", out.Node)
	}
	fmt.Fprintf(w, "  nodes afterwards: %s\n", joinNames(out.Remaining))
	fmt.Fprintf(w, "  synchronous standbys required: %d (before: %d)\n", out.Sync.K, out.PreviousSync.K)
	if len(out.Successors) > 0 {
		fmt.Fprintf(w, "  could take over from the active: %s\n", joinNames(out.Successors))
	} else {
		fmt.Fprintln(w, "  WARNING: no node could take over from the active")
	}
	if !out.Notified {
		fmt.Fprintf(w, "  %s is unreachable; if it returns, it will be rejected and will stop\n", out.Node)
	}
}
