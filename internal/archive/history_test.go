package archive

import (
	"errors"
	"os"
	"strings"
	"testing"
)

// R23: the first claim holds, and a refusal names both histories.
func TestClaim(t *testing.T) {
	a := openFolder(t, t.TempDir())
	for range 2 {
		if err := a.ClaimForHistory(t.Context(), "OLD"); err != nil {
			t.Fatal(err)
		}
		err := a.ClaimForHistory(t.Context(), "NEW")
		if !errors.Is(err, ErrForeign) || !strings.Contains(err.Error(), "OLD") || !strings.Contains(err.Error(), "NEW") {
			t.Fatalf("claim by another history: %v", err)
		}
	}
}

// R23: a claim that loses a race is withdrawn.
func TestConcurrentClaims(t *testing.T) {
	dir := t.TempDir()
	first, second := openFolder(t, dir), openFolder(t, dir)
	second.store = &hookStore{Store: second.store, before: func(key string) {
		if strings.HasSuffix(key, "SECOND") {
			if err := first.ClaimForHistory(t.Context(), "FIRST"); err != nil {
				t.Error(err)
			}
		}
	}}
	if err := second.ClaimForHistory(t.Context(), "SECOND"); !errors.Is(err, ErrForeign) {
		t.Errorf("the second claim: %v", err)
	}
	if id, err := first.HistoryID(t.Context()); id != "FIRST" {
		t.Errorf("the history is %q (%v)", id, err)
	}
}

// The stored label and manifest stay readable. With a backup of another history beside them, check
// fails and expire refuses.
func TestStoredHistory(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/labeled")); err != nil {
		t.Fatal(err)
	}
	a := openFolder(t, dir)
	const want = "GOLDEN234567"
	if id, err := a.HistoryID(ctx); id != want {
		t.Errorf("the label is %q (%v)", id, err)
	}
	if all, err := a.Backups(ctx); err != nil || len(all) != 1 || all[0].History != want {
		t.Fatalf("backups: %+v, %v", all, err)
	}
	src := source(t, 8, "one")
	src.History = "OTHER"
	if _, err := a.CreateBackup(ctx, src, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Check(ctx, false, nil); err == nil || !strings.Contains(err.Error(), "OTHER") {
		t.Errorf("check: %v", err)
	}
	if _, err := a.Expire(ctx, RetentionPolicy{Keep: 1}); !errors.Is(err, ErrForeign) {
		t.Errorf("expire: %v", err)
	}
}
