package main

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// mainFlags are the flags that --help shows. Every setting has a flag, which is too many to read.
var mainFlags = []string{
	"config", "cluster", "node", "data", "peers", "join", "insecure", "failover-mode",
	"client-forward", "client-tcp",
}

// shortenHelp limits the help to mainFlags, and adds the command that lists all flags.
func shortenHelp(root *cobra.Command) {
	flags, help := root.PersistentFlags(), root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		flags.VisitAll(func(f *pflag.Flag) { f.Hidden = !slices.Contains(mainFlags, f.Name) })
		help(cmd, args)
		fmt.Fprintln(cmd.OutOrStdout(), `Use "repld flags" to list the flags of all settings.`)
	})
	root.AddCommand(&cobra.Command{
		Use: "flags", Short: "List the flags of all settings", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprint(cmd.OutOrStdout(), flags.FlagUsages())
			return err
		},
	})
}
