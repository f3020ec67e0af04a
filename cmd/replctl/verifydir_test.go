package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"repld/wal"
)

// A directory passes only if a node could start on it.
func TestVerifyDirChecksStart(t *testing.T) {
	garble := func(name string) func(*group) {
		return func(g *group) { g.must(os.WriteFile(filepath.Join(g.path, name), []byte("garbage"), 0o600)) }
	}
	dropState := func(g *group) { g.must(os.RemoveAll(filepath.Join(g.path, "state"))) }
	for name, x := range map[string]struct {
		trimmed bool
		change  func(*group)
		code    int
		says    string
	}{
		"no state, whole log":   {false, dropState, exitOK, "the next start builds it"},
		"no state, trimmed log": {true, dropState, exitDifference, "the log cannot rebuild it"},
		"members":               {false, garble("members"), exitDifference, "recovers the membership"},
		"origin":                {false, garble("origin"), exitDifference, "origin is damaged"},
		"maintenance":           {false, garble("maintenance"), exitDifference, "should not be paused"},
	} {
		t.Run(name, func(t *testing.T) {
			g := sample(t)
			if end := g.log.End(); x.trimmed {
				g.must(g.log.Reset(end, wal.SaveOptions{Dir: t.TempDir(), Known: end.LSN}))
			}
			g.close()
			x.change(g)
			if out, errOut, code := replctl(t, "verify", g.dir); code != x.code || !strings.Contains(out, x.says) {
				t.Errorf("exit %d\n%s%s", code, out, errOut)
			}
		})
	}
}
