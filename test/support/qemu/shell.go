package qemu

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"repld/test/support/proc"
)

// Patience limits each wait. It allows for emulation on a busy machine.
const Patience = 15 * time.Minute

// Await calls ok until it succeeds. The pauses are long, because each call may load a guest.
func Await(t testing.TB, ok func() error) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(min(time.Second+time.Since(began)/5, 5*time.Second)) {
		err := ok()
		if err == nil {
			return
		}
		if errors.Is(err, proc.ErrExited) || time.Since(began) > Patience {
			t.Fatal(err)
		}
	}
}

// Try runs a script as root until a command fails, and returns its output.
func (g *Guest) Try(script string) (string, error) {
	conn, err := net.DialTimeout("tcp", g.IP+":2000", 10*time.Second)
	if err != nil {
		return "", cmp.Or(g.process.Check(), err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(Patience)); err != nil {
		return "", err
	}
	if _, err := fmt.Fprintf(conn, "(set -e\n%s\n) </dev/null 2>&1; echo exit code $?; exit\n", script); err != nil {
		return "", err
	}
	reply, err := io.ReadAll(conn)
	out, succeeded := strings.CutSuffix(string(reply), "exit code 0\n")
	if !succeeded {
		return out, errors.Join(fmt.Errorf("%s# %s\n%s", g.Name, script, out), err)
	}
	return strings.TrimSpace(out), nil
}

// Run waits until the guest has booted, and runs a script that must succeed.
func (g *Guest) Run(script string) string {
	g.net.t.Helper()
	g.Await("true")
	out, err := g.Try(script)
	if err != nil {
		g.net.t.Fatal(err)
	}
	return out
}

// Await repeats a script until it succeeds.
func (g *Guest) Await(script string) (out string) {
	g.net.t.Helper()
	Await(g.net.t, func() (err error) {
		out, err = g.Try(script)
		return err
	})
	return out
}

// WriteFile creates a small file and its directories.
func (g *Guest) WriteFile(path, content string, mode int) {
	g.net.t.Helper()
	encoded := base64.StdEncoding.EncodeToString([]byte(content))
	g.Run(fmt.Sprintf("base64 -d <<<%s | install -D -m %o /dev/stdin %s", encoded, mode, path))
}
