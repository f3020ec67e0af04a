//go:build !linux

package main

import "github.com/spf13/cobra"

func (a *app) tortureCmd() *cobra.Command {
	return &cobra.Command{
		Use: "torture DIR", Short: "Hurt nodes of its own, and prove that nothing acknowledged is lost (Linux only)", DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error {
			return usageError("torture proves a Linux machine and its disk: run it there")
		},
	}
}
