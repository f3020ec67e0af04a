// Command faultsreport writes bin/faults.md. For each row of the fault catalog (test/FAULTS.md), it
// lists how the fault is injected, which tests cover it, and the result of running those tests.
// `make faults-report` runs it.
//
// The doc comment of a test or fuzz target declares the rows that it covers and how it injects each
// fault:
//
//	// TestSalvage ... what it shows.
//	// Faults: D8, D12 (a bit flipped in a closed log); D19 (a segment removed)
//
// With -packages, only some tests are run and the others keep their previous results. A row without
// a test is printed as NOT COVERED. A skipped test does not count as coverage, and the report gives
// the reason for the skip.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"time"
)

func main() {
	root := flag.String("root", ".", "root directory of the module")
	out := flag.String("o", "bin/faults.md", "file to write, relative to the root")
	list := flag.Bool("list", false, "list the tests for each fault without running them")
	short := flag.Bool("short", false, "run the tests with -short")
	packages := flag.String("packages", "", "run only the tests in directories that match this regular expression; the others keep their previous results")
	timeout := flag.Duration("timeout", 10*time.Minute, "timeout for the tests of one package")
	flag.Parse()
	if err := run(*root, *out, *packages, *list, *short, *timeout); err != nil {
		fmt.Fprintf(os.Stderr, "faultsreport: %v\n", err)
		os.Exit(1)
	}
}

// run generates the report. If any test failed, it returns an error after writing the report.
func run(root, out, packages string, list, short bool, timeout time.Duration) error {
	only, err := regexp.Compile(packages)
	if err != nil {
		return err
	}
	catalog, err := readCatalog(root)
	if err != nil {
		return err
	}
	claims, err := scan(root, catalog)
	if err != nil {
		return err
	}
	if list {
		fmt.Print(listing(catalog, claims))
		return nil
	}
	results := make(map[testID]result)
	if packages != "" {
		if results, err = previousResults(filepath.Join(root, out)); err != nil {
			return err
		}
	}
	for _, p := range packagesOf(claims) {
		if !only.MatchString(p.dir) {
			continue
		}
		fmt.Fprintf(os.Stderr, "faultsreport: %s: %d tests\n", p.dir, len(p.tests))
		if err := runTests(root, p, short, timeout, results); err != nil {
			return err
		}
	}
	rep := report{catalog: catalog, claims: claims, results: results, short: short}
	if err := rep.write(filepath.Join(root, out)); err != nil {
		return err
	}
	fmt.Println(rep.summary())
	if n := rep.failed(); n > 0 {
		return fmt.Errorf("%d tests failed: see %s", n, out)
	}
	return nil
}
