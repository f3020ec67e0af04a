package main

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/spf13/cobra"

	"repld/internal/torture"
)

func (a *app) tortureCmd() *cobra.Command {
	var o torture.Options
	var list, verbose bool
	cmd := &cobra.Command{
		Use:   "torture DIR",
		Short: "Run fault-injection tests on a temporary cluster in DIR",
		Long: `Start real repld processes in DIR, which should be on the disk that you want to test. Concurrent
clients write to them while faults are injected: kills, freezes, power cuts, partitions, bad links,
failing system calls, full disks and operator mistakes. The run checks that no acknowledged write is
lost, no two nodes were active at once, all replies fit one history, and all nodes end with the same
data. It does not touch any running cluster.

Some scenarios need root, a loop device, nftables or strace. Without them, the report shows
"skipped" with the reason, and does not count those rows of the fault catalogue as covered.

The exit code is 0 if nothing failed, 6 if a scenario failed (its logs and data are kept in DIR),
and 1 or 2 if the tests could not run.`,
		Example: "  replctl torture /var/tmp/torture\n  sudo replctl torture /mnt/newdisk/torture --budget 10m\n  replctl torture /tmp/t --scenario kill,freeze -o json\n  replctl torture --list",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if list {
				return a.tortureList()
			}
			if len(args) == 0 {
				return usageError("torture: no directory specified: give DIR")
			}
			o.Dir = args[0]
			if o.Repld == "" {
				o.Repld = siblingBinary("repld")
			}
			if verbose {
				o.Logger = slog.New(slog.NewTextHandler(a.err, nil))
			}
			redis.SetLogger(&logging.VoidLogger{}) // silence the clients' errors about killed nodes
			ctx, cancel := a.withTimeout(cmd.Context())
			defer cancel()
			r, err := torture.Run(ctx, o)
			if err != nil {
				return err
			}
			if err := a.emit(r, r.Table); err != nil {
				return err
			}
			if !r.OK() {
				return exitSilently(exitDifference)
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.DurationVar(&o.Budget, "budget", 0, "total time for all scenarios, excluding final rounds and checks (default: 2m)")
	f.StringSliceVar(&o.Scenarios, "scenario", nil, "comma-separated scenarios to run (see --list)")
	f.StringVar(&o.Repld, "repld", "", "the repld `binary` (default: in the directory of this program)")
	f.StringVar(&o.Failpoints, "failpoints", "", "a repld `binary` built with -tags failpoints")
	f.Uint64Var(&o.Seed, "seed", 0, "random seed of the fault schedule (default: from the clock)")
	f.BoolVar(&o.Keep, "keep", false, "keep the directories of scenarios that passed")
	f.BoolVar(&list, "list", false, "list the scenarios")
	f.BoolVar(&verbose, "verbose", false, "log each step")
	return cmd
}

func (a *app) tortureList() error {
	type row struct {
		Name  string `json:"name"`
		About string `json:"about"`
		Rows  string `json:"rows"`
	}
	var rows []row
	var cells [][]string
	for _, s := range torture.About() {
		rows = append(rows, row{s[0], s[1], s[2]})
		cells = append(cells, []string{s[0], s[2], s[1]})
	}
	return a.emit(rows, func(w io.Writer) { table(w, []string{"SCENARIO", "ROWS", "WHAT IT DOES"}, cells) })
}

// siblingBinary returns the path of a program in the same directory as this one.
func siblingBinary(name string) string {
	me, err := os.Executable()
	if err != nil {
		return name
	}
	path := filepath.Join(filepath.Dir(me), name)
	if _, err := os.Stat(path); err != nil {
		fmt.Fprintf(os.Stderr, "replctl: no %s beside %s\n", name, me)
	}
	return path
}
