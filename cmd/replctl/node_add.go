package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
)

func (a *app) nodeAddCmd() *cobra.Command {
	return a.configureAddCmd(&cobra.Command{
		Use:   "add NODE",
		Short: "Add a node without downtime",
		Long: `Add NODE, which may be new or previously removed. Start it before or after this command, with an
empty data directory, its certificate (replctl certs), and join instead of peers in its
configuration. No file changes on the other nodes.

NODE is seeded, joins the sync set, and finally gets its vote, at which point the command returns.
You can interrupt or repeat the command. To undo it, run replctl node remove.`,
		Example: `  replctl node add d --addr 192.0.2.14:7600 --plan
  replctl node add d --addr 192.0.2.14:7600
  replctl node add c     # at its previous address`,
		Args: cobra.ExactArgs(1),
	})
}

func (a *app) nodeReplaceCmd() *cobra.Command {
	return a.configureAddCmd(&cobra.Command{
		Use:   "replace OLD NEW",
		Short: "Replace a running or failed node with a new one",
		Long: `Add NEW as replctl node add does, and remove OLD once NEW has the data, so that redundancy never
drops. A witness is replaced by a witness, and a lagged standby by a lagged one. NEW may use the
address of OLD if OLD is stopped. Only one replacement can be in progress.

If the active changes meanwhile, repeat the command.`,
		Example: "  replctl node replace c d --addr 192.0.2.14:7600",
		Args:    cobra.ExactArgs(2),
	})
}

// configureAddCmd makes cmd add the node named by its last argument. If there are two arguments,
// that node replaces the first.
func (a *app) configureAddCmd(cmd *cobra.Command) *cobra.Command {
	var req admin.AddNodeRequest
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if req.Node = args[len(args)-1]; len(args) > 1 {
			req.Replaces = args[0]
		}
		req.AllGroups = !a.hasGroupFlag()
		return a.forEachGroupOf(cmd.Context(), args[0], func(ctx context.Context, c *admin.Client) error {
			free, err := a.checkSpaceForCopy(ctx, c, req)
			if err != nil {
				return err
			}
			out, err := admin.AddNode.Call(ctx, c, req, a.showProgress)
			if err != nil {
				return err
			}
			if out.Copy != nil {
				out.Copy.FreeBytes = free
			}
			return a.emitMembershipChange(out, out.Node+" would not be added", out.Reasons, func(w io.Writer) { printAddResult(w, out) })
		})
	}
	cmd.Flags().StringSliceVar(&req.Addrs, "addr", nil, "`host:port` where the other nodes reach it; one for each network")
	cmd.Flags().BoolVar(&req.Witness, "witness", false, "add the node as a witness, which votes but holds no data")
	cmd.Flags().BoolVar(&req.Plan, "plan", false, "dry run: show what would happen")
	return cmd
}

// checkSpaceForCopy refuses a new member whose copy would not fit, and returns its free space. That
// is known only in a sharded cluster, whose machines run before they join a group. Elsewhere it
// returns 0, and the node itself refuses the copy.
func (a *app) checkSpaceForCopy(ctx context.Context, c *admin.Client, req admin.AddNodeRequest) (free int64, err error) {
	p, _ := c.Placement(ctx) // empty without cluster mode
	node, _ := p.FindNode(req.Node)
	g, _ := p.FindGroup(a.group)
	if m, listed := g.FindMember(req.Node); node.FreeBytes == 0 || listed && m.Stage != admin.StageLeft {
		return 0, nil
	}
	req.Plan = true
	plan, _ := admin.AddNode.Call(ctx, c, req, nil) // the request itself reports any error
	if plan.Copy != nil {
		plan.Copy.FreeBytes = node.FreeBytes
		if why := plan.Copy.Shortage(req.Node); why != "" {
			return 0, &exitCodeError{exitRefused, errors.New(why + ", or choose another node")}
		}
	}
	return node.FreeBytes, nil
}

func printAddResult(w io.Writer, out admin.AddNodeResult) {
	detail := ""
	if out.Witness {
		detail = " as a witness"
	}
	if out.Replaces != "" {
		detail += " in place of " + out.Replaces
	}
	switch {
	case out.Already:
		fmt.Fprintf(w, "%s is a member already\n", out.Node)
		return
	case out.Plan:
		fmt.Fprintf(w, "%s would be added%s\n  for its configuration: join: [\"%s\"]\n", out.Node, detail, strings.Join(out.Join, `", "`))
	default:
		fmt.Fprintf(w, "%s is a member%s, and votes\n", out.Node, detail)
	}
	printCopyEstimate(w, out.Node, out.Copy)
	printInheritedDelay(w, out.Node, out.Delay)
	fmt.Fprintf(w, "  nodes afterwards: %s; a majority is %d\n", joinNames(out.Nodes), len(out.Nodes)/2+1)
	if s := out.Sync; s.K > 0 {
		fmt.Fprintf(w, "  standbys: %s; a write needs %d of them, a failover %d\n", joinNames(s.Members), s.K, len(s.Members)-s.K+1)
	} else {
		fmt.Fprintln(w, "  writes are acknowledged without a synchronous standby: sync.k is 0")
	}
}

func printCopyEstimate(w io.Writer, node string, e *admin.CopyEstimate) {
	for _, line := range e.Describe(node) {
		fmt.Fprintf(w, "  %s\n", line)
	}
}

func printInheritedDelay(w io.Writer, node string, delay time.Duration) {
	if delay > 0 {
		fmt.Fprintf(w, "  %s is lagged by %s; it starts from a current copy, so it cannot go back to before it joined\n", node, delay)
	}
}
