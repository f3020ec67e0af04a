package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/base/platform"
)

func (a *app) tortureCmd() *cobra.Command {
	var (
		repld, failpoints   string
		scenarios           []string
		budget              time.Duration
		seed                uint64
		keep, list, verbose bool
	)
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
			if !platform.Linux {
				return usageError("torture tests a Linux machine and its disk: run it on that machine")
			}
			if list {
				return a.tortureList(cmd.Context())
			}
			if len(args) == 0 {
				return usageError("torture: no directory specified: give DIR")
			}
			if repld == "" {
				repld = siblingBinary("repld")
			}
			r, err := a.runTorture(cmd.Context(),
				"-dir="+args[0], "-repld="+repld, "-failpoints="+failpoints,
				"-scenarios="+strings.Join(scenarios, ","),
				"-budget="+budget.String(), "-timeout="+a.timeout.String(),
				fmt.Sprint("-seed=", seed), fmt.Sprint("-keep=", keep), fmt.Sprint("-v=", verbose))
			if err != nil {
				return err
			}
			if err := a.emit(r.Report, func(w io.Writer) { _, _ = io.WriteString(w, r.Table) }); err != nil {
				return err
			}
			if !r.OK {
				return exitSilently(exitDifference)
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.DurationVar(&budget, "budget", 0, "total time for all scenarios, excluding final rounds and checks (default: 2m)")
	f.StringSliceVar(&scenarios, "scenario", nil, "comma-separated scenarios to run (see --list)")
	f.StringVar(&repld, "repld", "", "the repld `binary` (default: in the directory of this program)")
	f.StringVar(&failpoints, "failpoints", "", "a repld `binary` built with -tags failpoints")
	f.Uint64Var(&seed, "seed", 0, "random seed of the fault schedule (default: from the clock)")
	f.BoolVar(&keep, "keep", false, "keep the directories of scenarios that passed")
	f.BoolVar(&list, "list", false, "list the scenarios")
	f.BoolVar(&verbose, "verbose", false, "log each step")
	return cmd
}

func (a *app) tortureList(ctx context.Context) error {
	r, err := a.runTorture(ctx, "-list")
	if err != nil {
		return err
	}
	type row struct {
		Name  string `json:"name"`
		About string `json:"about"`
		Rows  string `json:"rows"`
	}
	var rows []row
	var cells [][]string
	for _, s := range r.Scenarios {
		rows = append(rows, row{s[0], s[1], s[2]})
		cells = append(cells, []string{s[0], s[2], s[1]})
	}
	return a.emit(rows, func(w io.Writer) { writeTable(w, []string{"SCENARIO", "ROWS", "WHAT IT DOES"}, cells) })
}

// tortureOutcome is the output of repld-torture -o replctl.
type tortureOutcome struct {
	Error     string          `json:"error"`
	OK        bool            `json:"ok"`
	Report    json.RawMessage `json:"report"`
	Table     string          `json:"table"`
	Scenarios [][3]string     `json:"scenarios"` // name, description, rows of the fault catalogue
}

// runTorture runs repld-torture. If ctx is canceled, it waits for that program to stop its nodes.
func (a *app) runTorture(ctx context.Context, args ...string) (r tortureOutcome, err error) {
	path, err := findTorture()
	if err != nil {
		return r, fmt.Errorf("torture: %w; install it beside replctl or in PATH", err)
	}
	cmd := exec.CommandContext(ctx, path, append([]string{"-o=replctl"}, args...)...)
	cmd.Stderr = a.err
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	platform.SignalOnParentExit(cmd.SysProcAttr, syscall.SIGTERM)
	out, runErr := cmd.Output() // an interrupted run also prints its outcome
	if err := json.Unmarshal(out, &r); err != nil {
		return r, fmt.Errorf("torture: run %s: %w", path, cmp.Or(runErr, err))
	}
	if r.Error != "" {
		return r, errors.New(r.Error)
	}
	return r, nil
}

// findTorture looks for repld-torture in the directory of this program, then in PATH.
func findTorture() (string, error) {
	const name = "repld-torture"
	if me, err := os.Executable(); err == nil {
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(me), name)); err == nil {
			return path, nil
		}
	}
	return exec.LookPath(name)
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
