//go:build !linux

package main

import "github.com/spf13/cobra"

func (a *app) tortureCmd() *cobra.Command {
	return &cobra.Command{
		Use: "torture DIR", Short: "Run fault-injection tests on a temporary cluster in DIR (Linux only)", DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error {
			return usageError("torture tests a Linux machine and its disk: run it on that machine")
		},
	}
}
