package mutants

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// Outcome is the result of testing one mutant.
type Outcome struct {
	Mutant Mutant
	By     string   // name of the layer that caught it, "" if none did
	How    string   // the test that failed
	Tried  []string // layers that missed it, each with the reason
	Late   bool     // a layer timed out, which is inconclusive
	Took   time.Duration
}

// Runner tests mutants one at a time. A failure counts only if the test passes on the unmodified
// code (the control) and fails again with the mutant.
type Runner struct {
	Root string        // the repository
	Dir  string        // directory for binaries; the caller removes it
	Time time.Duration // timeout for one layer's tests, excluding the build

	baseline map[string]string // package → test binary for the control
	controls map[string]error  // package and test → result on the unmodified code

	combined        map[string]bool // names of the mutants in the combined build
	combinedOverlay string          // empty unless Combine was called
}

// Apply returns the content of the file with the mutation applied.
func (m Mutant) Apply(root string) ([]byte, error) {
	src, err := os.ReadFile(filepath.Join(root, m.File))
	if err != nil {
		return nil, err
	}
	if n := bytes.Count(src, []byte(m.Find)); n != 1 {
		return nil, fmt.Errorf("the text to change is %d times in %s, must be once:\n%s", n, m.File, m.Find)
	}
	return bytes.Replace(src, []byte(m.Find), []byte(m.Replace), 1), nil
}

// overlay writes the changed files and their description for `go test -overlay`, and returns the
// latter's path.
func (b *Runner) overlay(name string, sources map[string][]byte) (string, error) {
	replace := map[string]string{}
	for file, src := range sources {
		changed := filepath.Join(b.Dir, name+"."+url.PathEscape(file))
		if err := os.WriteFile(changed, src, 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(b.Root, file)] = changed
	}
	desc, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(b.Dir, name+".json")
	return path, os.WriteFile(path, desc, 0o600)
}

// Test runs the mutant's layers in order until one catches it. It returns an error if the mutant
// does not apply to the code.
func (b *Runner) Test(ctx context.Context, m Mutant) (Outcome, error) {
	out, began := Outcome{Mutant: m}, time.Now()
	for _, l := range m.Layers {
		bin, err := b.build(ctx, m, l)
		if err != nil {
			return out, fmt.Errorf("%s: %w", m.Name, err)
		}
		how, missReason, err := b.runLayer(ctx, m, l, bin)
		out.Took = time.Since(began)
		switch {
		case err != nil:
			return out, fmt.Errorf("%s: %w", m.Name, err)
		case missReason == "":
			out.By, out.How = l.Name, how
			return out, nil
		}
		out.Late = out.Late || missReason == timedOut
		out.Tried = append(out.Tried, l.Name+": "+missReason)
	}
	return out, nil
}

// Reasons why a layer missed a mutant.
const (
	passed   = "its tests pass"
	timedOut = "its tests did not end in time"
)

// build returns a test binary of the layer's package that contains the mutant. It also builds the
// binary for the control, once for each package.
func (b *Runner) build(ctx context.Context, m Mutant, l Layer) (string, error) {
	if b.baseline[l.Package] == "" {
		bin, err := b.compile(ctx, l, "control"+url.PathEscape(l.Package), b.combinedOverlay)
		if err != nil {
			return "", err
		}
		if b.baseline == nil {
			b.baseline, b.controls = map[string]string{}, map[string]error{}
		}
		b.baseline[l.Package] = bin
	}
	if b.combined[m.Name] {
		return b.baseline[l.Package], nil
	}
	src, err := m.Apply(b.Root)
	if err != nil {
		return "", err
	}
	overlay, err := b.overlay("single", map[string][]byte{m.File: src})
	if err != nil {
		return "", err
	}
	bin, err := b.compile(ctx, l, "single", overlay)
	if err != nil {
		return "", err
	}
	same, err := equal(bin, b.baseline[l.Package])
	if err != nil {
		return "", err
	}
	if same {
		return "", fmt.Errorf("the compiler removes the mutant: the tests of %s are the same program with it", l.Package)
	}
	return bin, nil
}

func (b *Runner) compile(ctx context.Context, l Layer, name, overlay string) (string, error) {
	bin := filepath.Join(b.Dir, name+".test")
	// Omit the build ID and debug information, so that the same code yields the same file.
	build := exec.CommandContext(ctx, "go", "test", "-c", "-tags=pebblegozstd,integration,e2e",
		"-vet=off", "-trimpath", "-buildvcs=false", "-ldflags=-s -w -buildid=",
		"-overlay="+overlay, "-o", bin, l.Package)
	build.Dir = b.Root
	if text, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("does not compile: %w\n%s", err, text)
	}
	return bin, nil
}

func equal(x, y string) (bool, error) {
	a, err := os.ReadFile(x)
	if err != nil {
		return false, err
	}
	b, err := os.ReadFile(y)
	return bytes.Equal(a, b), err
}

// runLayer runs a layer's tests with the mutant. It returns the test that caught it, or why none
// did.
func (b *Runner) runLayer(ctx context.Context, m Mutant, l Layer, bin string) (how, missReason string, err error) {
	limit := b.Time
	if m.Hangs {
		limit = min(limit, hangTimeout)
	}
	r, err := b.run(ctx, l, bin, m.Name, l.Run, limit)
	switch {
	case err != nil:
		return "", "", err
	case r.passed:
		return "", passed, nil
	case r.ended && r.test == "":
		r.test = "(" + r.panicLine + ")"
	case !r.ended && !m.Hangs:
		return "", timedOut, nil
	}
	only := l.Run
	selectsSubtests := strings.Contains(l.Run, "/") // the whole test may take much longer
	if r.test != "" && r.test[0] != '(' && !selectsSubtests {
		only = "^" + strings.Split(r.test, "/")[0] + "$"
	}
	if !r.ended {
		limit /= 2 // the unmodified code must finish well within the limit
	}
	if err := b.control(ctx, l, only, limit); err != nil {
		return "", fmt.Sprintf("%s failed, but also without the mutant: %v", r.test, err), ctx.Err()
	}
	if !r.ended {
		return r.test + " does not end", "", nil // a real hang, not just slowness
	}
	again, err := b.run(ctx, l, bin, m.Name, only, limit)
	switch {
	case err != nil:
		return "", "", err
	case again.passed:
		return "", fmt.Sprintf("%s failed once and passed once", r.test), nil
	case !again.ended && !m.Hangs:
		return "", timedOut, nil
	}
	return r.test, "", nil
}

// hangTimeout is the time limit for a mutant that is expected to hang. Its control gets half of it.
const hangTimeout = 20 * time.Second

// control runs tests on the unmodified code. Unless they pass there, a failure with the mutant
// means nothing.
func (b *Runner) control(ctx context.Context, l Layer, only string, limit time.Duration) error {
	key := l.Package + " " + only + " " + limit.String()
	if err, done := b.controls[key]; done {
		return err
	}
	r, err := b.run(ctx, l, b.baseline[l.Package], "", only, limit)
	if err == nil && !r.passed {
		err = fmt.Errorf("control: %s %s", r.test, r.panicLine)
	}
	if ctx.Err() == nil {
		b.controls[key] = err
	}
	return err
}

// result is how the tests of a binary ended.
type result struct {
	passed    bool
	ended     bool   // finished in time
	test      string // the test that failed or was running at the timeout
	panicLine string // first line of a panic
}

// run runs tests from a binary. It returns an error only if ctx is done.
func (b *Runner) run(ctx context.Context, l Layer, bin, mutant, only string, limit time.Duration) (result, error) {
	args := []string{"-test.failfast", "-test.timeout", limit.String(), "-test.run", only}
	// In other packages, -short would skip the long tests that layers name.
	if strings.HasPrefix(l.Package, "./test/") {
		args = append(args, "-test.short")
	}
	// In case the binary's own timeout fails.
	runCtx, cancel := context.WithTimeout(ctx, limit+10*time.Second)
	defer cancel()
	run := exec.CommandContext(runCtx, bin, args...)
	run.Dir = filepath.Join(b.Root, l.Package)
	// End-to-end tests build the programs that they run, which must contain the mutant too.
	overlay := b.combinedOverlay
	if mutant != "" && !b.combined[mutant] {
		overlay = filepath.Join(b.Dir, "single.json")
	}
	run.Env = append(run.Environ(), selector+"="+mutant, "REPLD_BIN=",
		"GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+overlay)
	run.WaitDelay = 2 * time.Second
	text, err := run.CombinedOutput()
	if ctx.Err() != nil {
		return result{}, ctx.Err()
	}
	r := parseOutput(string(text))
	r.passed = err == nil
	r.ended = r.ended && runCtx.Err() == nil
	return r, nil
}

// parseOutput finds the deepest subtest of the first failed test, or the test that was running at
// the timeout.
func parseOutput(text string) result {
	r := result{ended: true}
	running := false
	for line := range strings.Lines(text) {
		t := strings.TrimSpace(line)
		name, failed := strings.CutPrefix(t, "--- FAIL: ")
		name, _, _ = strings.Cut(name, " ")
		switch {
		case failed && r.ended && (r.test == "" || strings.HasPrefix(name, r.test+"/")):
			r.test = name
		case strings.HasPrefix(t, "panic: test timed out"):
			r.ended, r.test = false, ""
		case t == "running tests:":
			running = true
		case running && r.test == "" && strings.HasPrefix(t, "Test"):
			r.test, _, _ = strings.Cut(t, " ")
		case r.panicLine == "" && (strings.HasPrefix(t, "panic:") || strings.HasPrefix(t, "fatal error:")):
			r.panicLine = t[:min(len(t), 100)]
		}
	}
	return r
}
