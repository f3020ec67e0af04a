//go:build unix

package redisconf

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestPatternFindsDeletedPipeAgain(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Error(err)
		}
	}
	dir, input := t.TempDir(), new(Input)
	pipe := filepath.Join(dir, "a.conf")
	must(os.WriteFile(filepath.Join(dir, "b.conf"), []byte("port 2\n"), 0o600))
	must(syscall.Mkfifo(pipe, 0o600))
	go func() { must(os.WriteFile(pipe, []byte("port 1\n"), 0o600)) }()

	check := func(when string) {
		p := parser{input: input, dir: dir}
		must(p.include("*.conf"))
		if d := p.directives; len(d) != 2 || d[0].value() != "1" || d[1].value() != "2" {
			t.Errorf("%s: got %v, want a.conf and then b.conf", when, d)
		}
	}
	check("start")
	check("reload")
	must(os.Remove(pipe))
	check("reload without the pipe")
}
