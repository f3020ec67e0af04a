package main

import (
	"context"
	"fmt"
	"math"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"repld/internal/operate/config"
	"repld/internal/operate/devcluster"
	"repld/internal/redis/datatypes"
	"repld/internal/redis/psyncclient"
)

func (a *app) devCmd() *cobra.Command {
	o := devcluster.Options{Out: a.out}
	cmd := &cobra.Command{
		Use: "dev", Short: "Run a three-node cluster on this machine, for development",
		Long: `Run three nodes on 127.0.0.1 with automatic failover, until Ctrl-C. Clients connect to one port,
whichever node is the active. A node that you kill restarts after a few seconds.

The cluster has no password and no TLS, and ignores configuration files and REPLD_… variables. Its
data is kept for the next run. For production, use replctl init.`,
		Example: "  repld dev\n  repld dev --port 6379 --data /tmp/demo",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := checkDevFlags(cmd, o.Port); err != nil {
				return err
			}
			if o.Program, err = os.Executable(); err != nil {
				return runError{err}
			}
			catchSIGPIPE()
			ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
			defer stop()
			if err := devcluster.Run(ctx, o); err != nil {
				return runError{err}
			}
			return nil
		},
	}
	o.SetUp = enableAllModules
	cmd.Flags().StringVar(&o.Dir, "data", config.DevDir,
		"`directory` for the data and logs of all nodes")
	cmd.Flags().IntVar(&o.Port, "port", 7379,
		fmt.Sprintf("`port` for clients; the nodes use the next %d", devcluster.ExtraPorts))
	hideInheritedFlags(cmd)
	return cmd
}

// enableAllModules is only for a new cluster, because applications may store their data differently
// once they find a module.
func enableAllModules(ctx context.Context, addr string) error {
	return psyncclient.WithConn(ctx, psyncclient.Source{Addr: addr}, func(c *psyncclient.Conn) error {
		for _, m := range datatypes.Modules() {
			if _, err := c.Do("CONFIG", "SET", m.Param, "yes"); err != nil {
				return fmt.Errorf("enable %s: %w", m.Name, err)
			}
		}
		return nil
	})
}

// checkDevFlags rejects an invalid port, and the settings of a single node.
func checkDevFlags(cmd *cobra.Command, port int) (err error) {
	if highest := math.MaxUint16 - devcluster.ExtraPorts; port < 1 || port > highest {
		return fmt.Errorf("--port %d: want 1 to %d", port, highest)
	}
	cmd.InheritedFlags().VisitAll(func(f *pflag.Flag) {
		if f.Changed {
			err = fmt.Errorf("--%s does not apply to repld dev, which takes only --data and --port", f.Name)
		}
	})
	return err
}
