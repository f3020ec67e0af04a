package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/restore/builder"
	"repld/wal"
)

// A directory passes only if a node could start on it.
func TestVerifyDirChecksStart(t *testing.T) {
	garble := func(name string) func(*group) {
		return func(g *group) {
			g.must(os.MkdirAll(filepath.Dir(filepath.Join(g.path, name)), 0o700))
			g.must(os.WriteFile(filepath.Join(g.path, name), []byte("garbage"), 0o600))
		}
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
		"token file":            {false, garble("token/00000000000000000001.token"), exitDifference, "1.token"},
		"token log":             {false, garble("token/raft/a.journal"), exitDifference, "to make this voter rejoin"},
		"group not selected": {false, func(g *group) {
			g.must(builder.MarkUnselected(vfs.Default, filepath.Join(g.dir, "group-orders")))
		}, exitOK, "has left this group out"},
		"group left out": {false, garble("../../group-orders/restoring/moving"), exitDifference, "left out its group"},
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
