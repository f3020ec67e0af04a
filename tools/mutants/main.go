// Command mutants runs mutation tests. It applies the mutants of package test/mutants one at a time
// and reports which tests caught each.
//
//	mutants                     run all mutants
//	mutants -run '^wal|commit'  run those whose names match
//	mutants -part 2/5           run the second of five shards
//	mutants -for 60m            run a daily random sample for that long, as the nightly CI does
//	mutants -missed             run only those that the -o file does not list as caught
//	mutants -o FILE             also update their rows in that file's table
//
// The last line of output is caught=C/P critical=C/P. The exit code is 1 if a critical mutant
// survived or fewer than 95% of all were caught. It is 2 if a mutant no longer applies to the code,
// or if tests timed out, which is inconclusive.
//
// With -for, the result must not depend on the speed of the machine. The run stops after twice the
// given time, and exits with 1 only if a critical mutant survived tests that all ran to completion.
package main

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"time"

	"repld/test/mutants"
)

type options struct {
	run, part, out, root string
	layerTimeout, budget time.Duration
	seed                 uint64
	missed               bool
}

func main() {
	var o options
	flag.StringVar(&o.run, "run", "", "run only the mutants whose names match this regular expression")
	flag.StringVar(&o.part, "part", "", "run only shard I of N, given as I/N")
	flag.StringVar(&o.out, "o", "", "Markdown file whose mutant table is updated")
	flag.StringVar(&o.root, "root", ".", "root directory of the repository")
	flag.DurationVar(&o.layerTimeout, "layer", 5*time.Minute, "timeout for the tests of one layer")
	flag.DurationVar(&o.budget, "for", 0, "run mutants in random order and start none after this time; 0 runs all of them in order")
	flag.Uint64Var(&o.seed, "seed", uint64(time.Now().Unix()/(24*3600)), "random seed for the order with -for; the default changes daily")
	flag.BoolVar(&o.missed, "missed", false, "skip the mutants that the -o file lists as caught")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	code, err := run(ctx, o)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
	}
	os.Exit(code)
}

// selectMutants returns the mutants to run, in order.
func selectMutants(o options, score *mutants.Score) ([]mutants.Mutant, error) {
	re, err := regexp.Compile(o.run)
	if err != nil {
		return nil, err
	}
	part, parts := 1, 1
	if o.part != "" {
		if _, err := fmt.Sscanf(o.part, "%d/%d", &part, &parts); err != nil || part < 1 || part > parts {
			return nil, fmt.Errorf("-part %q: want I/N", o.part)
		}
	}
	var todo []mutants.Mutant
	for i, m := range mutants.List() {
		if re.MatchString(m.Name) && i%parts == part-1 && !(o.missed && score != nil && score.Caught(m.Name)) {
			todo = append(todo, m)
		}
	}
	if o.budget > 0 {
		rand.New(rand.NewPCG(o.seed, 0)).Shuffle(len(todo), func(i, j int) { todo[i], todo[j] = todo[j], todo[i] })
	}
	return todo, nil
}

func run(ctx context.Context, o options) (code int, err error) {
	root, err := filepath.Abs(o.root)
	if err != nil {
		return 2, err
	}
	var score *mutants.Score
	if o.out != "" {
		if score, err = mutants.ReadScore(o.out); err != nil {
			return 2, err
		}
	}
	todo, err := selectMutants(o, score)
	if err != nil {
		return 2, err
	}
	tmp, err := os.MkdirTemp("", "mutants")
	if err != nil {
		return 2, err
	}
	defer os.RemoveAll(tmp)
	b := &mutants.Runner{Root: root, Dir: tmp, Time: o.layerTimeout}
	if len(todo) > 1 {
		if err := b.Combine(todo); err != nil {
			return 2, err
		}
	}
	t := tally{byLayer: map[string]int{}, sample: o.budget > 0}
	began := time.Now()
	if t.sample {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, 2*o.budget)
		defer cancel()
	}
	for _, m := range todo {
		if ctx.Err() != nil || o.budget > 0 && time.Since(began) > o.budget {
			break
		}
		if score != nil {
			m = score.Prioritize(m)
		}
		outcome, err := b.Test(ctx, m)
		if ctx.Err() != nil {
			break
		}
		t.add(outcome, err)
		if score != nil && err == nil {
			score.Set(outcome)
			if err := score.Write(o.out); err != nil {
				return 2, err
			}
		}
	}
	fmt.Printf("\n%d of %d mutants tested in %v; by layer %v; %d do not apply, %d timed out\n", t.tested, len(mutants.List()), time.Since(began).Round(time.Second), t.byLayer, t.stale, t.timedOut)
	if score != nil {
		caught, total, critical, criticals := score.Count()
		fmt.Printf("%s: caught=%d/%d critical=%d/%d\n", o.out, caught, total, critical, criticals)
	}
	fmt.Printf("caught=%d/%d critical=%d/%d\n", t.caught, t.tested, t.criticalCaught, t.critical)
	return t.exitCode(), nil
}

// tally counts outcomes.
type tally struct {
	tested, caught, critical, criticalCaught, stale, timedOut int
	// Critical mutants that passed all tests without a timeout.
	survived int
	byLayer  map[string]int
	sample   bool
}

func (t *tally) add(o mutants.Outcome, err error) {
	m, mark := o.Mutant, " "
	if m.Critical {
		mark = "!"
	}
	if err != nil {
		t.stale++
		fmt.Printf("ERROR  %s %v\n", mark, err)
		return
	}
	if o.By == "" && o.Late {
		t.timedOut++
	}
	if o.By == "" && !o.Late && m.Critical {
		t.survived++
	}
	t.tested++
	if m.Critical {
		t.critical++
	}
	took := o.Took.Round(100 * time.Millisecond)
	if o.By == "" {
		fmt.Printf("MISSED %s %-36s %-4s by %q (%v)\n", mark, m.Name, m.Rule, o.Tried, took)
		return
	}
	t.caught++
	t.byLayer[o.By]++
	if m.Critical {
		t.criticalCaught++
	}
	fmt.Printf("caught %s %-36s %-4s by %s: %s (%v)\n", mark, m.Name, m.Rule, o.By, o.How, took)
}

func (t *tally) exitCode() int {
	switch {
	case t.sample && t.stale > 0:
		return 2
	case t.sample && t.survived > 0:
		return 1
	case t.sample:
		return 0
	case t.stale+t.timedOut > 0 || t.tested == 0:
		return 2
	case t.criticalCaught < t.critical || t.caught*100 < t.tested*95:
		return 1
	}
	return 0
}
