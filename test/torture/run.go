package torture

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// overtime limits a scenario to this multiple of its share, which allows for its last round and
// checks on a slow machine (R12).
const overtime = 3

// grace is additional time for a scenario's final checks.
const grace = 2 * time.Minute

// Run runs the scenarios in order. It returns an error only if the run itself fails; scenario
// failures are in the report.
func Run(ctx context.Context, o Options) (*Report, error) {
	o.EnsureDefaults()
	if err := o.absolute(); err != nil {
		return nil, err
	}
	if err := o.Validate(); err != nil {
		return nil, err
	}
	version, err := versionOf(ctx, o.Repld)
	if err != nil {
		return nil, err
	}
	if o.Failpoints == "" && strings.Contains(version, "+failpoints") {
		o.Failpoints = o.Repld
	}
	if err := os.MkdirAll(o.Dir, 0o755); err != nil {
		return nil, fmt.Errorf("torture: %w", err)
	}
	base, err := os.MkdirTemp(o.Dir, "run-")
	if err != nil {
		return nil, fmt.Errorf("torture: %w", err)
	}
	r := &Report{Version: version, Seed: o.Seed}
	began := time.Now()
	todo, shares := selectScenarios(o)
	for _, s := range todo {
		if ctx.Err() != nil {
			return r, ctx.Err()
		}
		share := time.Duration(int64(o.Budget) * int64(s.share) / int64(max(1, shares)))
		r.Rows = append(r.Rows, runScenario(ctx, o, s, base, share, r))
	}
	r.Took = time.Since(began)
	r.finish()
	_ = os.Remove(base) // fails if a scenario's files were kept
	return r, nil
}

// selectScenarios returns the requested scenarios and the total share of those that this machine
// can run.
func selectScenarios(o Options) (todo []scenario, shares int) {
	for _, s := range scenarios() {
		if len(o.Scenarios) > 0 && !contains(o.Scenarios, s.name) {
			continue
		}
		todo = append(todo, s)
		if s.skipReason == nil || s.skipReason(o) == "" {
			shares += s.share
		}
	}
	return todo, shares
}

func contains(list []string, s string) bool {
	for _, x := range list {
		if x == s {
			return true
		}
	}
	return false
}

// runScenario runs a scenario and cleans up after it, whatever happens in it.
func runScenario(ctx context.Context, o Options, s scenario, base string, share time.Duration, sofar *Report) (row Row) {
	row = Row{Scenario: s.name, FaultIDs: s.faultIDs}
	if s.skipReason != nil {
		if why := s.skipReason(o); why != "" {
			row.Result, row.Why = Skipped, why
			return row
		}
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, overtime*share+grace)
	defer cancel()
	h := fnv.New64a()
	h.Write([]byte(s.name))
	p := &scenarioRun{
		o: o, s: s, dir: filepath.Join(base, s.name), row: &row, start: began, deadline: began.Add(share), hardDeadline: began.Add(overtime * share),
		rnd: rand.New(rand.NewPCG(o.Seed, h.Sum64())), log: o.Logger.With("scenario", s.name), ctx: ctx,
		wantKills: minimumPerScenario(o.MinKills, s.kills, o, func(x scenario) bool { return x.kills }), wantCuts: minimumPerScenario(o.MinCuts, s.cuts, o, func(x scenario) bool { return x.cuts }),
	}
	err := os.MkdirAll(p.dir, 0o755)
	if err == nil {
		err = s.run(ctx, p)
	}
	if err == nil && ctx.Err() != nil {
		err = ctx.Err()
	}
	err = errors.Join(err, p.close(err == nil))
	p.row.Took = time.Since(began)
	p.count()
	if err != nil {
		row.Result, row.Why = Failed, fmt.Sprintf("%v (logs and data are in %s; to repeat, run replctl torture with --seed %d --scenario %s)", err, p.dir, o.Seed, s.name)
		return row
	}
	row.Result = Passed
	if !o.Keep {
		_ = os.RemoveAll(p.dir) // a failure only wastes space
	}
	return row
}

// minimumPerScenario divides a required total evenly among the runnable scenarios that contribute
// to it.
func minimumPerScenario(least int, counts bool, o Options, which func(scenario) bool) int {
	if least == 0 || !counts {
		return 0
	}
	todo, _ := selectScenarios(o)
	sum, mine := 0, 0
	for _, s := range todo {
		if !which(s) || s.skipReason != nil && s.skipReason(o) != "" {
			continue
		}
		sum++
		mine = 1
	}
	if mine == 0 {
		return 0
	}
	return (least + sum - 1) / sum
}

func versionOf(ctx context.Context, bin string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, bin, "version").Output()
	if err != nil {
		return "", fmt.Errorf("torture: %s version: %w", bin, err)
	}
	return strings.TrimSpace(string(out)), nil
}
