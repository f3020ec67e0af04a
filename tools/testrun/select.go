package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
)

// testPackage is a package as go list describes it.
type testPackage struct {
	ImportPath, Dir           string
	TestGoFiles, XTestGoFiles []string
}

func (p testPackage) testFiles() (paths []string) {
	for _, name := range slices.Concat(p.TestGoFiles, p.XTestGoFiles) {
		paths = append(paths, filepath.Join(p.Dir, name))
	}
	return paths
}

// batch is the work of one go test command.
type batch struct{ packages, tests []string }

var (
	testName = regexp.MustCompile(`^((?:Test|Fuzz|Example)\w*)\(`)
	// shortened matches the calls by which a test does less under -short.
	shortened = regexp.MustCompile(`\b(testing\.Short|testenv\.(Long|Size))\b`)
	// simulated matches the calls that start simulated time, in which the load does not matter.
	simulated = regexp.MustCompile(`\bbubble\.(Test|Run)\(`)
)

// batches selects the tests of the tier. A build tag only adds files, so the tests of the first
// tier have to be left out by name.
func (r *runner) batches(patterns []string) ([]batch, error) {
	packages, err := r.list(r.allTags(), patterns)
	if err != nil {
		return nil, err
	}
	var firstTier []string
	if r.tier != "" {
		untagged, err := r.list(r.tags, patterns)
		if err != nil {
			return nil, err
		}
		for _, p := range untagged {
			firstTier = append(firstTier, p.testFiles()...)
		}
	}
	var batches []batch
	var shared batch
	for _, p := range packages {
		alone, others, err := r.testsIn(p, firstTier)
		if err != nil {
			return nil, err
		}
		if len(alone) > 0 {
			batches = append(batches, batch{[]string{p.ImportPath}, alone})
		}
		if len(others) > 0 {
			shared = batch{append(shared.packages, p.ImportPath), append(shared.tests, others...)}
		}
	}
	if len(shared.packages) > 0 {
		batches = append(batches, shared)
	}
	if len(batches) == 0 {
		return nil, fmt.Errorf("no tests of tier %q in %v", r.tier, patterns)
	}
	return batches, nil
}

// testsIn returns the tests of the tier in p: those that need an idle machine, and the others.
func (r *runner) testsIn(p testPackage, firstTier []string) (alone, others []string, err error) {
	for _, path := range p.testFiles() {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, nil, err
		}
		inTier := !slices.Contains(firstTier, path)
		for function := range bytes.SplitSeq(text, []byte("\nfunc ")) {
			match := testName.FindSubmatch(function)
			selected := match != nil && (inTier || (r.long && shortened.Match(function)))
			switch {
			case !selected:
			case slices.Contains(r.alone, p.ImportPath) && !simulated.Match(function):
				alone = append(alone, string(match[1]))
			default:
				others = append(others, string(match[1]))
			}
		}
	}
	return alone, others, nil
}

func (r *runner) list(tags string, patterns []string) (packages []testPackage, err error) {
	args := []string{"list", "-e", "-json=ImportPath,Dir,TestGoFiles,XTestGoFiles", "-tags", tags}
	out, err := r.goCommand(append(args, patterns...)).Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p testPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		if p.Dir == "" {
			return nil, fmt.Errorf("package %s does not exist", p.ImportPath)
		}
		packages = append(packages, p)
	}
	return packages, nil
}
