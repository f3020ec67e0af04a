package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"repld/internal/node/daemon"
	"repld/internal/operate/config"
)

func (a *app) witnessCmd() *cobra.Command {
	return &cobra.Command{
		Use: "witness DIR", Short: "Run the witnesses of many clusters in one process", Args: cobra.ExactArgs(1),
		Long: `Run a witness for each file DIR/*.yml. Each file is the complete configuration of one witness, with
its own data directory, port and certificates.

A witness that is misconfigured or fails is logged and retried without affecting the others. SIGHUP
starts witnesses for new files, stops those whose files are gone, reloads the others, and retries
those that were removed from their clusters. If a witness cannot be closed, the process exits once
that disk works again, so run it under a service manager.`,
		Example: "  repld witness /etc/repld/clusters\n  replctl --config /etc/repld/clusters/shop.yml status",
		RunE: func(cmd *cobra.Command, args []string) error {
			files, err := daemon.WitnessFiles(args[0])
			if err != nil {
				return err
			}
			if len(files) == 0 {
				return fmt.Errorf("%s contains no *.yml file", args[0])
			}
			// Only the log settings are needed, so a missing node name does not matter.
			own, err := config.Load(config.LoadOptions{Flags: cmd.Flags()})
			if own == nil {
				return err
			}
			return a.runProcess(own, func(ctx context.Context, p *daemon.Process) error {
				return p.RunWitnesses(ctx, args[0], files, func(file string) (*config.Config, error) {
					return config.Load(config.LoadOptions{File: file, Flags: cmd.Flags()})
				})
			})
		},
	}
}
