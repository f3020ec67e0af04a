package main

import (
	"context"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
)

// completionTimeout limits how long shell completion waits for a node.
const completionTimeout = time.Second

// registerNodeCompletion makes every command that takes a NODE complete the names of data nodes. It
// skips certs, whose names are independent of the cluster.
func (a *app) registerNodeCompletion(root *cobra.Command) {
	for _, cmd := range root.Commands() {
		if cmd.Name() == "certs" {
			continue
		}
		a.registerNodeCompletion(cmd)
		if strings.Contains(cmd.Use, "[NODE]") {
			cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
				if len(args) > 0 {
					return nil, cobra.ShellCompDirectiveNoFileComp
				}
				return a.dataNodes(cmd.Context()), cobra.ShellCompDirectiveNoFileComp
			}
		}
	}
	for _, flag := range []string{"to", "repair-from"} {
		if root.Flags().Lookup(flag) != nil {
			// Fails only for an unknown flag.
			_ = root.RegisterFlagCompletionFunc(flag, func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
				return a.dataNodes(cmd.Context()), cobra.ShellCompDirectiveNoFileComp
			})
		}
	}
}

// dataNodes returns the data nodes in the configuration or, failing that, those known to the
// running node.
func (a *app) dataNodes(ctx context.Context) (names []string) {
	if _, err := os.Stat(defaultConfig); err == nil && a.config == "" && a.socket == "" {
		a.config = defaultConfig
	}
	if a.config != "" {
		if c, _ := a.groupConfig(); c != nil { // an invalid configuration may still list nodes
			for _, p := range c.DataNodes() {
				names = append(names, p.Name)
			}
			return names
		}
	}
	if ctx == nil {
		ctx = context.Background()
	}
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	// Without a node there is nothing to complete.
	_ = a.withClient(ctx, func(ctx context.Context, c *admin.Client) error {
		st, err := c.Status(ctx, false)
		for _, n := range st.Nodes {
			if n.Role != admin.RoleWitness {
				names = append(names, n.Node)
			}
		}
		return err
	})
	return names
}
