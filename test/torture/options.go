package torture

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"
)

// Options configures a run.
type Options struct {
	Repld string // path of the repld binary; required
	// Failpoints is the path of a repld built with the failpoints tag. It defaults to Repld if that
	// has the tag. Without such a binary, the failpoints scenario is skipped.
	Failpoints string
	// Work directory (required); each run creates a subdirectory and touches nothing else.
	Dir    string
	Budget time.Duration // for all scenarios together, default 2m
	// MinKills and MinCuts are minimum totals of kills and power cuts. To reach them, scenarios may
	// run for up to three times their share of the budget.
	MinKills, MinCuts int
	Scenarios         []string // names; default: all
	// Rounds, if not 0, is the number of rounds of each scenario. The budget is then a time limit.
	Rounds int
	// Selects the faults, but not process scheduling; default: from the clock.
	Seed uint64
	// Pace is each client's pause between commands (default 1ms). Without it, the clients would
	// leave a small machine no CPU for the faults.
	Pace   time.Duration
	Keep   bool         // also keep the directories of scenarios that passed
	Logger *slog.Logger // progress; default: none

	// FirstFault names the fault with which the serial scenarios start; default: their own order.
	FirstFault string
}

// EnsureDefaults fills what is unset.
func (o *Options) EnsureDefaults() {
	if o.Budget == 0 {
		o.Budget = 2 * time.Minute
	}
	if o.Seed == 0 {
		o.Seed = uint64(time.Now().UnixNano())
	}
	if o.Pace == 0 {
		o.Pace = time.Millisecond
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Validate returns an error for the first invalid option.
func (o *Options) Validate() error {
	switch {
	case o.Repld == "":
		return errors.New("torture: no repld binary given")
	case o.Dir == "":
		return errors.New("torture: no work directory given")
	case o.Budget < 0:
		return fmt.Errorf("torture: budget %v is negative", o.Budget)
	}
	for _, name := range o.Scenarios {
		if _, ok := find(name); !ok {
			return fmt.Errorf("torture: unknown scenario %q; available scenarios: %v", name, Names())
		}
	}
	for _, bin := range []string{o.Repld, o.Failpoints} {
		if bin == "" {
			continue
		}
		if _, err := os.Stat(bin); err != nil {
			return fmt.Errorf("torture: repld binary: %w", err)
		}
	}
	return nil
}

// absolute makes paths independent of the working directory.
func (o *Options) absolute() (err error) {
	for _, p := range []*string{&o.Repld, &o.Failpoints, &o.Dir} {
		if *p == "" {
			continue
		}
		if *p, err = filepath.Abs(*p); err != nil {
			return err
		}
	}
	return nil
}
