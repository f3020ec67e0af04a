package main

import (
	"context"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
)

// completeWithin is how long whoever presses Tab may wait for a node.
const completeWithin = time.Second

// completeNodes has every verb that takes a NODE complete the names of those that hold data. Authorities know names of their own.
func (a *app) completeNodes(root *cobra.Command) {
	for _, cmd := range root.Commands() {
		if cmd.Name() == "certs" {
			continue
		}
		a.completeNodes(cmd)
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
			_ = root.RegisterFlagCompletionFunc(flag, func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) { // fails for flags that are not there
				return a.dataNodes(cmd.Context()), cobra.ShellCompDirectiveNoFileComp
			})
		}
	}
}

// dataNodes are those that the configuration names, else those that the node knows.
func (a *app) dataNodes(ctx context.Context) (names []string) {
	if _, err := os.Stat(defaultConfig); err == nil && a.config == "" && a.socket == "" {
		a.config = defaultConfig
	}
	if a.config != "" {
		if c, _ := a.settings(); c != nil { // wrong settings may name nodes all the same
			for _, p := range c.DataNodes() {
				names = append(names, p.Name)
			}
			return names
		}
	}
	if ctx == nil {
		ctx = context.Background()
	}
	ctx, cancel := context.WithTimeout(ctx, completeWithin)
	defer cancel()
	_ = a.ask(ctx, func(ctx context.Context, c *admin.Client) error { // without a node there is nothing to complete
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
