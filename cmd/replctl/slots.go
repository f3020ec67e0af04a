package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/operate/escape"
)

func (a *app) slotsCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "slots", Short: "Show which groups own the hash slots, and where they run",
		Long:    "In cluster mode, each of the 16384 hash slots belongs to one group.",
		Example: "  replctl slots status",
	}
	cmd.AddCommand(a.slotsStatusCmd(), a.slotsInitCmd())
	return cmd
}

// withPlacement is like withNode, for commands that need cluster mode.
func (a *app) withPlacement(ctx context.Context, fn func(context.Context, *admin.Client, admin.Placement) error) error {
	return a.withNode(ctx, func(ctx context.Context, c *admin.Client) error {
		p, err := c.Placement(ctx)
		if exitCodeOf(err) == exitUsage {
			return usageError("this node serves no hash slots; see replctl status, or create a cluster with replctl init --shards")
		} else if err != nil {
			return err
		}
		return fn(ctx, c, p)
	})
}

func (a *app) slotsStatusCmd() *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "List the slots and members of each group, and the groups of each node",
		Long: `List the groups and nodes as the local node sees them. The state of a group is one of:

  serving             it owns its slots
  down                it owns them, but has had no active for longer than a failover takes
  unclaimed, claimed  it waits for the other groups at the first start, or has lost its data
  restoring           it has been restored, and waits for its first standby
  conflict            its data contradicts the configuration
  unknown             none of its data nodes answers

The exit code is 0 if every group serves and has an active, and otherwise 4.`,
		Example: "  replctl slots status\n  replctl slots status -o json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withPlacement(cmd.Context(), func(_ context.Context, _ *admin.Client, p admin.Placement) error {
				code := exitOK
				if slices.ContainsFunc(p.Groups, func(g admin.GroupPlacement) bool { return !g.Open || g.State != admin.SlotsServing || g.Down() }) {
					code = exitNoActive
				}
				return cmp.Or(a.emit(p, func(w io.Writer) { placementTables(w, p) }), exitSilently(code))
			})
		},
	}
}

func placementTables(w io.Writer, p admin.Placement) {
	var groups, nodes [][]string
	var problems []string
	memberOf, activeOf := map[string][]string{}, map[string][]string{}
	for _, g := range p.Groups {
		var members []string
		for _, m := range g.CurrentMembers() {
			members, memberOf[m.Node] = append(members, m.String()), append(memberOf[m.Node], g.Group)
		}
		active := "none"
		if g.Open {
			active, activeOf[g.Active] = g.Active, append(activeOf[g.Active], g.Group)
		}
		groups = append(groups, []string{g.Group, g.Slots, g.StateText(), active, commaList(members)})
		if g.Down() {
			problems = append(problems, fmt.Sprintf("group %s is down since %s: %s", g.Group, g.DownSince.Format(time.RFC3339), g.Problem))
		} else if g.Problem != "" {
			problems = append(problems, "group "+g.Group+": "+g.Problem)
		}
	}
	for _, n := range p.Nodes {
		nodes = append(nodes, []string{n.Node, n.Addr, commaList(activeOf[n.Node]), commaList(memberOf[n.Node])})
		if n.Removed {
			problems = append(problems, "node "+n.Node+" was removed from the cluster, but still runs")
		}
		if n.Error != "" {
			problems = append(problems, "node "+n.Node+": "+n.Error)
		}
	}
	writeTable(w, []string{"GROUP", "SLOTS", "STATE", "ACTIVE", "MEMBERS"}, groups)
	if len(p.Groups) > 1 {
		_, _ = fmt.Fprintln(w)
		writeTable(w, []string{"NODE", "ADDRESS", "ACTIVE OF", "MEMBER OF"}, nodes)
	}
	for _, text := range append(problems, failbackNotes(p)...) {
		_, _ = fmt.Fprintln(w, escape.Line(text))
	}
}

func commaList(names []string) string { return dashIfEmpty(strings.Join(names, ", ")) }

func (a *app) slotsInitCmd() *cobra.Command {
	var allowed bool
	cmd := &cobra.Command{
		Use: "init GROUP --allow-data-loss", Short: "Let a group that has lost all its data serve again, empty",
		Long: `A group that starts empty in a running cluster refuses clients, because it would report all its
keys as missing. If neither its volumes nor a backup can be recovered, this command lets it serve.
A new cluster does not need it.

Old members are not fenced. First stop them permanently, or move their directories of the group
away: if they return with their data, they can accept writes for the same slots.`,
		Example: "  replctl slots init g2 --allow-data-loss",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withPlacement(cmd.Context(), func(ctx context.Context, c *admin.Client, p admin.Placement) error {
				g, ok := p.FindGroup(args[0])
				switch {
				case !ok || len(p.Groups) < 2:
					return usageError("%s is not one of several groups with slots; see replctl slots status", args[0])
				case !allowed:
					return &exitCodeError{exitRefused, fmt.Errorf("this gives up the lost keys of slots %s; restore a backup, or permanently stop all old members that may have them and use --allow-data-loss", g.Slots)}
				case g.State == admin.SlotsUnknown:
					return &exitCodeError{exitNoActive, fmt.Errorf("no node runs group %s; "+
						"if its members have lost their data, run replctl restore --in-place --group %[1]s --latest\n"+
						"Without a backup, see docs/operating/cluster-mode.md", g.Group)}
				case !g.Open:
					return &exitCodeError{exitNoActive, fmt.Errorf("group %s has no reachable active; see replctl status %[1]s", g.Group)}
				}
				if _, err := admin.ClaimSlots.Call(ctx, c.ForMember(g.Group, g.Active), admin.None{}, nil); err != nil {
					return err
				}
				g.State, g.Problem = admin.SlotsServing, ""
				return a.emit(g, func(w io.Writer) { _, _ = fmt.Fprintf(w, "%s serves slots %s\n", g.Group, g.Slots) })
			})
		},
	}
	cmd.Flags().BoolVar(&allowed, "allow-data-loss", false, "accept that the group's keys are lost")
	return cmd
}

// groupsOfMember returns names without the sharded groups that node is not a member of. "" is the
// local node.
func groupsOfMember(ctx context.Context, c *admin.Client, names []string, node string) ([]string, error) {
	p, err := c.Placement(ctx)
	if _, answered := errors.AsType[*admin.Error](err); answered || err == nil && len(p.Groups) < 2 {
		return names, nil // the cluster is not sharded
	}
	return slices.DeleteFunc(names, func(name string) bool {
		g, _ := p.FindGroup(name)
		m, listed := g.FindMember(cmp.Or(node, p.ReportedBy))
		return len(g.Members) > 0 && (!listed || m.Stage == admin.StageLeft)
	}), err
}

// isSharded reports whether the local node answers and has several groups with slots.
func (a *app) isSharded(ctx context.Context) (sharded bool) {
	_ = a.withPlacement(ctx, func(_ context.Context, _ *admin.Client, p admin.Placement) error {
		sharded = len(p.Groups) > 1
		return nil
	})
	return sharded
}
