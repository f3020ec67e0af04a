package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"repld/test/support/freeport"
)

// result is the outcome of one test. Test names are not unique.
type result struct {
	name    string
	failure string // "" if it passed
}

// runUnit runs the tests of a unit on a node of its own.
func runUnit(ctx context.Context, o options, sources, unit string, l skipList) ([]result, error) {
	ctx, cancel := context.WithTimeout(ctx, unitTimeout)
	defer cancel()
	node, err := startNode(ctx, o, sources, unit)
	if err != nil {
		return nil, err
	}
	port, stop, file := node.port, node.stop, unit
	if unit == aclUnit {
		file = aclAdapter
	}
	base, err := freeport.Range(1)
	if err != nil {
		return nil, errors.Join(err, errors.New(stop()))
	}
	// The harness uses the port 32 below this one.
	args := []string{"tests/test_helper.tcl", "--host", "127.0.0.1", "--port", fmt.Sprint(port), "--baseport", fmt.Sprint(base + 32),
		"--ignore-encoding", "--ignore-digest", "--clients", "1", "--durable", "--dont-clean", "--tags", l.denied(unit), "--single", file}
	if o.only != "" {
		args = append(args, "--only", o.only)
	}
	for name, out := range l.tests[unit] {
		if out {
			args = append(args, "--skiptest", name)
		}
	}
	tcl := exec.CommandContext(ctx, "tclsh", args...)
	tcl.Dir = sources
	tcl.Env = append(os.Environ(), "TERM=dumb") // no colours
	tcl.WaitDelay = time.Second
	out, err := tcl.Output()
	if o.all {
		_, _ = os.Stderr.Write(out)
	}
	log := stop()
	results, complete := parse(bytes.NewReader(out))
	if !complete { // the exit code shows only whether all tests passed
		return results, fmt.Errorf("it did not come to its end: %w\n%s\n%s",
			errors.Join(err, ctx.Err()), lastLines(string(out), 20), lastLines(log, 20))
	}
	return results, nil
}

// verdict matches the first line of a test's result. The details of a failure follow on later
// lines.
var verdict = regexp.MustCompile(`^\[(ok|err|exception)\]: (.*?)( \(\d+ ms\)| in tests/\S+)?$`)

func parse(r io.Reader) (results []result, complete bool) {
	lines, failing := bufio.NewScanner(r), false
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		line := lines.Text()
		switch m := verdict.FindStringSubmatch(line); {
		case strings.TrimSpace(line) == "The End":
			return results, true
		case m != nil && m[1] == "ok":
			results, failing = append(results, result{name: m[2]}), false
		case m != nil:
			results, failing = append(results, result{name: m[2], failure: "failed"}), true
		case strings.HasPrefix(line, "["):
			failing = false
		case failing:
			results[len(results)-1].failure += "\n\t" + line
		}
	}
	return results, false
}

// lastLines returns the last n lines of text.
func lastLines(text string, n int) string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	return strings.Join(lines[max(len(lines)-n, 0):], "\n")
}
