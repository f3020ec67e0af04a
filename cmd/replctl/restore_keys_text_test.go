package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
)

func TestOnlyOutdatedKeyGetsItsCommand(t *testing.T) {
	const (
		target  = " --db 2 --to-lsn 7"
		instead = "instead, run:\n  restore --keys "
		general = "--keys KEY --db DB --to-lsn LSN"
	)
	for _, tc := range []struct {
		pattern, name string
		writtenDB     int
		plan, replace bool
		want          string
	}{
		{"cart:1", "cart:1", 2, true, false, instead + "cart:1" + target + "\n"},
		{"cart:1", "cart:1", 2, true, true, instead + "cart:1" + target + " --replace --plan\n"},
		{`a\*\\`, `a*\\`, 2, true, false, instead + `'a\*\\'` + target + "\n"},
		{"cart:1", "cart:1", 0, true, false, "first: restore --keys cart:1" + target + "\n"},
		{"cart:*", "cart:1", 2, true, false, "first: restore --keys cart:1" + target + "\n"},
		{"k", "k", 2, false, false, "run: restore --keys k" + target + " --replace --plan\n"},
		{"*", `\x1b`, 2, true, false, general},
		{"*", `\xff`, 2, true, false, general},
	} {
		g := &keyGroup{Done: true}
		g.Base, g.Restored = "checkpoint", 1
		g.Prefixes = []admin.UsageRow{{Database: tc.writtenDB}}
		g.Target.Outdated = 1
		g.Target.Listed = []admin.ListedKey{{Database: 2, Name: tc.name, LSN: 7}}
		r := &keyRestore{
			keyFlags:        keyFlags{patterns: []string{tc.pattern}, replace: tc.replace},
			restoreCommands: restoreCommands{cmd: &cobra.Command{Use: "restore"}},
			result:          keyRestoreResult{Groups: []*keyGroup{g}},
		}
		r.o.Plan = tc.plan
		var out strings.Builder
		r.write(&out)
		got := out.String()
		offersTarget := tc.plan && !strings.HasPrefix(tc.want, instead)
		if !strings.Contains(got, tc.want) || strings.Contains(got, "exactly this") != offersTarget {
			t.Errorf("%+v: got\n%s", tc, got)
		}
	}
}
