package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/operate/ocf"
)

func (a *app) resourceCmd() *cobra.Command {
	return &cobra.Command{
		Use: "resource ACTION", Short: "Act on the whole node for the Pacemaker agent",
		Long: `The resource agent calls this command. Each action covers all groups of the local node.

  state     print its role (promoted, unpromoted or mixed), its promotion score, and why that is low
  promote   make it the active, without data loss
  demote    make it step down
  pid       print the ID of the process that runs it, or 0
  socket    print the path of its admin socket
  validate  refuse a configuration with automatic failover`,
		Example:   "  replctl resource state",
		ValidArgs: []string{"state", "promote", "demote", "pid", "socket", "validate"},
		Args:      cobra.MatchAll(cobra.ExactArgs(1), cobra.OnlyValidArgs),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch args[0] {
			case "state":
				return a.withGroups(cmd.Context(), a.printResourceState)
			case "promote":
				return a.withGroups(cmd.Context(), ocf.Promote)
			case "demote":
				return a.withGroups(cmd.Context(), ocf.Demote)
			}
			if args[0] == "validate" {
				c, err := a.loadConfig()
				if err != nil {
					return err
				}
				return requireManualFailover(c)
			}
			socket, err := a.configuredSocket()
			if err != nil {
				return err
			}
			if args[0] == "socket" {
				text := func(w io.Writer) { fmt.Fprintln(w, socket) }
				return a.emit(map[string]string{"socket": socket}, text)
			}
			groups, err := a.locations(cmd.Context())
			if err != nil {
				return err
			}
			var dirs []string
			for _, g := range groups {
				dirs = append(dirs, g.Data)
			}
			pid, err := ocf.FindProcess(cmd.Context(), dirs, socket)
			if err != nil {
				return err
			}
			return a.emit(map[string]int{"pid": pid}, func(w io.Writer) { fmt.Fprintln(w, pid) })
		},
	}
}

func (a *app) printResourceState(ctx context.Context, groups []admin.Group) error {
	s, err := ocf.Inspect(ctx, groups)
	if err != nil {
		return err
	}
	return a.emit(s, func(w io.Writer) { fmt.Fprintln(w, s.Role, s.Score, s.Why) })
}

// requireManualFailover refuses a configuration in which nodes choose the active.
func requireManualFailover(c *config.Config) error {
	for _, g := range c.GroupConfigs() {
		if g.Failover.Mode == "automatic" {
			return admin.RefusedErrorf("group %s elects its own active, which would compete with "+
				"Pacemaker: set failover.mode to manual on all nodes", g.Group)
		}
	}
	return nil
}
