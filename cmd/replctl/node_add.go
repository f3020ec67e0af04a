package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
)

func (a *app) nodeAddCmd() *cobra.Command {
	return a.adding(&cobra.Command{
		Use:   "add NODE",
		Short: "Add a node while clients write",
		Long: `Add NODE, a new one or one that was removed. Start it before or after this command, with an empty data directory, its certificate (replctl certs), and join
in the place of peers. No file of another node changes.

It is filled, then writes count on its copy, then it gets its vote. The command ends when it has. It may be ended and repeated; replctl node remove takes it back.`,
		Example: "  replctl node add d --addr 192.0.2.14:7600 --plan\n  replctl node add w --addr 192.0.2.15:7600 --witness\n  replctl node add c     # back where it was",
		Args:    cobra.ExactArgs(1),
	})
}

func (a *app) nodeReplaceCmd() *cobra.Command {
	return a.adding(&cobra.Command{
		Use:   "replace OLD NEW",
		Short: "Put a new node in the place of another one, dead or alive",
		Long: `Add NEW as replctl node add does, and remove OLD once NEW has a copy: no write has fewer copies than before. A witness is replaced by a witness. NEW may have the
address of OLD, if that is stopped.

If the active changes meanwhile, repeat the command.`,
		Example: "  replctl node replace c d --addr 192.0.2.14:7600",
		Args:    cobra.ExactArgs(2),
	})
}

// adding has cmd add its last argument, in the place of the one before it.
func (a *app) adding(cmd *cobra.Command) *cobra.Command {
	var req admin.AddRequest
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if req.Node = args[len(args)-1]; len(args) > 1 {
			req.Replaces = args[0]
		}
		req.Everywhere = a.group == ""
		return a.askEach(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
			out, err := c.Add(ctx, req, a.progress)
			if err != nil {
				return err
			}
			return a.changed(out, out.Node+" would not be added", out.Reasons, func(w io.Writer) { addText(w, out) })
		})
	}
	cmd.Flags().StringSliceVar(&req.Addrs, "addr", nil, "`host:port` where the other nodes reach it; one for each network")
	cmd.Flags().BoolVar(&req.Witness, "witness", false, "it votes, and holds no data")
	cmd.Flags().BoolVar(&req.Plan, "plan", false, "say what would follow, and change nothing")
	return cmd
}

func addText(w io.Writer, out admin.AddResult) {
	place := ""
	if out.Witness {
		place = " as a witness"
	}
	if out.Replaces != "" {
		place += " in the place of " + out.Replaces
	}
	switch {
	case out.Already:
		fmt.Fprintf(w, "%s is a member already\n", out.Node)
		return
	case out.Plan:
		fmt.Fprintf(w, "%s would be added%s\n  for its configuration: join: [\"%s\"]\n", out.Node, place, strings.Join(out.Join, `", "`))
	default:
		fmt.Fprintf(w, "%s is a member%s, and votes\n", out.Node, place)
	}
	fmt.Fprintf(w, "  nodes afterwards: %s; %d of them are a majority\n", list(out.Nodes), len(out.Nodes)/2+1)
	if s := out.Sync; s.K > 0 {
		fmt.Fprintf(w, "  standbys: %s; a write needs %d of them, a failover %d\n", list(s.Members), s.K, len(s.Members)-s.K+1)
	} else {
		fmt.Fprintln(w, "  a write is answered when the active alone has it: sync.k is 0")
	}
}

func (a *app) nodeAddressCmd() *cobra.Command {
	var req admin.AddressRequest
	cmd := &cobra.Command{
		Use:   "set-address NODE HOST:PORT...",
		Short: "Have all nodes look for one of them at another address",
		Long: `Have all nodes look for NODE at another address, one for each network. Its data stays. Write the address into listen in its own configuration; no other file changes.

Refused (exit code 5) for the active, and for a node that runs and does not answer there.`,
		Example: "  replctl node set-address c 192.0.2.33:7600",
		Args:    cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Node, req.Addrs = args[0], args[1:]
			return a.askEach(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
				out, err := c.SetAddress(ctx, req, a.progress)
				if err != nil {
					return err
				}
				return a.changed(out, out.Node+" would keep its address", out.Reasons, func(w io.Writer) {
					switch {
					case out.Already:
						fmt.Fprintf(w, "%s is at %s already\n", out.Node, list(out.Addrs))
					case out.Plan:
						fmt.Fprintf(w, "%s would be at %s (now %s)\n", out.Node, list(out.Addrs), list(out.Was))
					default:
						fmt.Fprintf(w, "%s is at %s (was %s)\n", out.Node, list(out.Addrs), list(out.Was))
					}
				})
			})
		},
	}
	cmd.Flags().BoolVar(&req.Plan, "plan", false, "say what would follow, and change nothing")
	return cmd
}
