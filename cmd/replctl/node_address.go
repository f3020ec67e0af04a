package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/operate/setup"
)

const addressSteps = `To give a machine a new address:
  1. On it, run replctl drain && systemctl stop repld. Then change its address.
  2. On another data node, run replctl node set-address.
  3. Beside the folder of init, run the replctl init --update that step 2 prints. It changes the
     node's file, its certificate and the applications' addresses.
  4. Install the two files and start the node, with the commands that step 3 prints.
A node without peers skips the drain and step 2. Its step 3 is:
  replctl init CLUSTER --update NODE=HOST --moved NODE`

func (a *app) nodeAddressCmd() *cobra.Command {
	var req admin.SetAddressRequest
	var moved commandLine
	cmd := &cobra.Command{
		Use:   "set-address NODE HOST:PORT...",
		Short: "Change the address of a node",
		Long: `Change the addresses at which the other nodes reach NODE, one for each network. It keeps its data,
and the others need no restart.

` + addressSteps + `

If clients stay at the former address, omit --moved in step 3. Without the folder of init, replace
the address throughout the node's file, and renew its certificate with --host.

The change is refused (exit code 5) for the active, and for a running node that is unreachable at
the new address.`,
		Example: "  replctl node set-address c 192.0.2.33:7600",
		Args:    cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Node, req.Addrs = args[0], args[1:]
			// The folder supplies the former host after a repetition, or with several groups.
			moved = commandLine{"--moved", req.Node}
			change := func(ctx context.Context, c *admin.Client) error {
				out, err := admin.SetAddress.Call(ctx, c, req, a.showProgress)
				if err != nil {
					return err
				}
				if host := formerHost(out); host != "" {
					moved = commandLine{"--moved", out.Node + "=" + host}
				} else if !out.Already {
					moved = nil
				}
				return a.emitMembershipChange(out, out.Node+" would keep its address", out.Reasons,
					func(w io.Writer) { printAddressResult(w, out) })
			}
			err := a.forEachGroupOf(cmd.Context(), req.Node, change)
			if (req.Plan || admin.CodeOf(err) == admin.CodeRefused) && a.format == formatTable {
				fmt.Fprintln(a.err, addressSteps)
			}
			return err
		},
		PostRun: func(cmd *cobra.Command, _ []string) { a.printFolderUpdate(cmd, moved) },
	}
	cmd.Flags().BoolVar(&req.Plan, "plan", false, "dry run: show what would happen")
	return cmd
}

func printAddressResult(w io.Writer, out admin.SetAddressResult) {
	addrs, previous := joinNames(out.Addrs), joinNames(out.Previous)
	switch {
	case out.Already:
		fmt.Fprintf(w, "%s is at %s already\n", out.Node, addrs)
	case out.Plan:
		fmt.Fprintf(w, "%s would be at %s (now %s)\n", out.Node, addrs, previous)
	default:
		fmt.Fprintf(w, "%s is at %s (was %s)\n", out.Node, addrs, previous)
	}
}

// formerHost returns the host of the node's first address if it has left that host, or "".
func formerHost(out admin.SetAddressResult) string {
	if len(out.Previous) == 0 {
		return ""
	}
	former, _, _ := net.SplitHostPort(out.Previous[0])
	for _, addr := range out.Addrs {
		if host, _, _ := net.SplitHostPort(addr); host == former {
			return ""
		}
	}
	return former
}

// parseMoved reads the values of init --moved.
func parseMoved(args []string) (map[string]string, error) {
	hosts := map[string]string{}
	for _, arg := range args {
		if !strings.Contains(arg, "=") {
			hosts[arg] = ""
			continue
		}
		n, err := setup.ParseNode(arg)
		if err != nil {
			return nil, usageError("--moved %v", err)
		}
		hosts[n.Name] = n.Host
	}
	return hosts, nil
}

// printInstalls prints the last of the [addressSteps].
func printInstalls(w io.Writer, all []setup.Install) {
	for _, to := range all {
		host := to.Host
		if strings.Contains(host, ":") {
			host = "[" + host + "]"
		}
		target := "root@" + host + ":" + to.Paths.Config + "/"
		scp := commandLine{"scp", to.Config, to.Certificate, target}
		fmt.Fprintf(w, `If settings were changed only on %s, change them in %s too. Then run:
  %s
  systemctl restart %s   # on that node
  replctl wait --nodes && replctl doctor
`, to.Name, to.Config, scp, to.Paths.Unit)
	}
}
