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
		tests, err := r.testsIn(p.testFiles(), firstTier)
		switch {
		case err != nil:
			return nil, err
		case len(tests) == 0:
		case slices.Contains(r.alone, p.ImportPath):
			batches = append(batches, batch{[]string{p.ImportPath}, tests})
		default:
			shared = batch{append(shared.packages, p.ImportPath), append(shared.tests, tests...)}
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

func (r *runner) testsIn(files, firstTier []string) (names []string, err error) {
	for _, path := range files {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		inTier := !slices.Contains(firstTier, path)
		for function := range bytes.SplitSeq(text, []byte("\nfunc ")) {
			match := testName.FindSubmatch(function)
			if match != nil && (inTier || (r.long && shortened.Match(function))) {
				names = append(names, string(match[1]))
			}
		}
	}
	return names, nil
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
