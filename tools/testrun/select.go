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

var testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)\(`)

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
		tests, err := testsIn(slices.DeleteFunc(p.testFiles(), func(path string) bool {
			return slices.Contains(firstTier, path)
		}))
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

func testsIn(files []string) (names []string, err error) {
	for _, path := range files {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		for _, match := range testFunction.FindAllSubmatch(text, -1) {
			names = append(names, string(match[1]))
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
