// Command testrun runs the tests of one tier and prints a summary of slow, skipped, flaky and
// failed tests.
//
//	testrun -tier e2e -alone repld/test/torture ./... -- -timeout 20m
//
// Arguments after "--" go to go test. A test whose only failures are marked by package testenv (a
// failed set-up) is run once more, alone. Nothing else is retried.
package main

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
)

func main() {
	r := runner{out: os.Stdout}
	flag.StringVar(&r.tier, "tier", "", "run only the tests that this build tag adds (default: all)")
	flag.StringVar(&r.tags, "tags", "", "further build tags, separated by commas")
	flag.StringVar(&r.dir, "C", "", "directory of the module")
	flag.BoolVar(&r.long, "long", false, "with -tier, also run the untagged tests that -short shortens")
	flag.StringVar(&r.times, "times", "", "write the duration of each test to this file")
	alone := flag.String("alone", "", "packages whose tests in real time run alone, separated by commas")
	flag.Parse()
	r.alone = strings.Split(*alone, ",")
	patterns := flag.Args()
	if i := slices.Index(patterns, "--"); i >= 0 {
		patterns, r.flags = patterns[:i], patterns[i+1:]
	}
	if err := r.run(patterns); err != nil {
		fmt.Fprintln(os.Stderr, "testrun:", err)
		os.Exit(1)
	}
}
