package archive

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func openShard(t *testing.T, dir string, generation int) *Archive {
	t.Helper()
	a, err := Open(t.Context(), Options{URL: "file://" + dir, Cluster: "shop", Group: "g1", Generation: generation, Create: true})
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// R23: each history of a restored shard has its own objects, and readers take the newest.
func TestGenerations(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	first := openShard(t, dir, 0)
	if _, err := first.CreateBackup(ctx, source(t, 8, "one"), nil); err != nil {
		t.Fatal(err)
	}
	const last = 11 // sorts before 2
	newest, id := first, ""
	for n := 2; n <= last; n++ {
		id += "A"
		previous := newest
		for range 2 { // as by two members
			var err error
			if newest, err = previous.BeginGeneration(ctx, id); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := previous.BeginGeneration(ctx, "RIVAL"); !errors.Is(err, ErrForeign) {
			t.Fatalf("a rival for generation %d: %v", n, err)
		}
	}
	for generation, want := range map[int]string{0: fmt.Sprint(last, " 0 false"), 1: "1 1 true", 2: "2 0 true"} {
		a := openShard(t, dir, generation)
		backups, err := a.Backups(ctx)
		superseded, err2 := a.Superseded(ctx)
		if got := fmt.Sprint(a.Generation(), len(backups), superseded); got != want || errors.Join(err, err2) != nil {
			t.Errorf("generation %d: number, backups and superseded are %s, want %s (%v, %v)", generation, got, want, err, err2)
		}
	}
	if err := openShard(t, dir, 0).ClaimForHistory(ctx, "FORMER"); !errors.Is(err, ErrForeign) {
		t.Errorf("a former member claims the newest generation: %v", err)
	}
	about, err := os.ReadFile(filepath.Join(dir, "shop/g1", metadataName))
	if err != nil || !strings.Contains(string(about), fmt.Sprint(formatSuperseded)) {
		t.Errorf("earlier releases would use the first generation: %s, %v", about, err)
	}
}

// The stored layout stays readable, also after a lifecycle rule has deleted the first generation.
func TestStoredGeneration(t *testing.T) {
	dir := t.TempDir()
	label := filepath.Join(dir, "shop/g1/generations/2/history/GOLDEN234567")
	if err := errors.Join(os.MkdirAll(filepath.Dir(label), 0o700), os.WriteFile(label, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if found, err := Find(t.Context(), "file://"+dir, "shop"); err != nil || len(found) != 1 || found[0].Group != "g1" {
		t.Errorf("found %v, %v", found, err)
	}
	if owners, err := openShard(t, dir, 0).Owners(t.Context()); fmt.Sprint(owners, err) != "[GOLDEN234567] <nil>" {
		t.Errorf("the owners are %v, %v", owners, err)
	}
}
