package hooks

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"repld/internal/operate/escape"
)

// MaxOutput is the number of bytes kept from the start of a hook's output.
const MaxOutput = 1 << 10

// waitDelay is how long child processes may keep a hook's output open after the hook exits.
const waitDelay = 500 * time.Millisecond

// pathEnv is the PATH of a hook.
const pathEnv = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Hook is one program to run.
type Hook struct {
	Name    string        // as in the configuration: on_alarm
	Command []string      // program and arguments; empty: there is no such hook
	Timeout time.Duration // the hook is killed after this time
	Cluster string
	Node    string
}

// Result is the outcome of running a hook.
type Result struct {
	Output string // stdout and stderr, truncated to MaxOutput
	Took   time.Duration
}

// ErrTimeout means that a hook was killed at its timeout.
var ErrTimeout = errors.New("killed at its time limit")

// Run runs the hook with input as JSON on its standard input, and waits at most for the timeout
// plus waitDelay. It returns an error unless the hook exits with code 0.
func (h Hook) Run(ctx context.Context, input any) (Result, error) {
	text, err := json.Marshal(input)
	if err != nil {
		return Result{}, fmt.Errorf("hook %s: encode input: %w", h.Name, err)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, h.Timeout, ErrTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, h.Command[0], h.Command[1:]...)
	var out limitedBuffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(append(escape.JSON(text), '\n')), &out, &out
	cmd.Dir, cmd.Env = "/", []string{pathEnv, "REPLD_HOOK=" + h.Name, "REPLD_CLUSTER=" + h.Cluster, "REPLD_NODE=" + h.Node}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = waitDelay
	killGroup := func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.Cancel = killGroup
	began := time.Now()
	err = cmd.Run()
	if cmd.Process != nil {
		_ = killGroup() // kill any remaining children
	}
	r := Result{Output: strings.TrimSpace(string(out.b)), Took: time.Since(began)}
	switch {
	case ctx.Err() != nil:
		return r, fmt.Errorf("hook %s: %w after %v", h.Name, context.Cause(ctx), r.Took.Round(time.Millisecond))
	case errors.Is(err, exec.ErrWaitDelay):
		return r, nil // the hook succeeded, but a child kept its output open
	case err != nil:
		return r, fmt.Errorf("hook %s: %w", h.Name, err)
	}
	return r, nil
}

// limitedBuffer keeps the first MaxOutput bytes and discards the rest.
type limitedBuffer struct{ b []byte }

// Write implements io.Writer.
func (l *limitedBuffer) Write(b []byte) (int, error) {
	l.b = append(l.b, b[:min(len(b), MaxOutput-len(l.b))]...)
	return len(b), nil
}
