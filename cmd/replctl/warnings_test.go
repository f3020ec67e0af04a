package main

import (
	"path/filepath"
	"strings"
	"testing"

	"repld/internal/operate/admin"
)

func TestInitSaysWhatNeedsAnArchive(t *testing.T) {
	for flag, warns := range map[string]bool{"--port=7600": true, "--archive=file:///backup": false} {
		out, errs, code := replctl(t, "init", "shop", "a=192.0.2.1", "b=192.0.2.2", "c=192.0.2.3",
			flag, "--dir", filepath.Join(t.TempDir(), "shop"))
		if code != exitOK || strings.Contains(out, "there are no backups") != warns {
			t.Errorf("%s: exit code %d\n%s%s", flag, code, out, errs)
		}
	}
}

func TestSalvagePrintsPartialTransactions(t *testing.T) {
	var out strings.Builder
	salvageText(&out, admin.SalvageResult{Partial: 3, Transactions: []admin.SalvageTransaction{{
		LSN: 7, Applied: []admin.SalvageKey{{Key: "credit"}},
		Skipped: []admin.SalvageKey{{Key: "debit", Reason: admin.SalvageConflict}},
	}}})
	for _, want := range []string{`LSN 7: "credit", but not "debit" (conflict)`, "and 2 more"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing from:\n%s", want, &out)
		}
	}
}
