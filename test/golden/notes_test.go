package golden

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"repld/internal/archive"
)

// TestArchiveNotes adds a note of each kind to the archive of 1.0.
func TestArchiveNotes(t *testing.T) {
	dir, want := copyGolden(t, "archive")
	folder := filepath.Join(dir, "golden", "default", "notes")
	must(t, os.CopyFS(folder, os.DirFS("notes")))
	ar, err := archive.Open(t.Context(), archive.Options{URL: "file://" + dir, Cluster: "golden"})
	must(t, err)
	notes, err := ar.Notes(t.Context())
	must(t, err)
	damaged := slices.Collect(maps.Keys(notes.Damaged))
	if !slices.Equal(damaged, []string{"5b828bcab84253422a7a2be8352adc998d4a7b218a1435fda4b38d07f294a558"}) || notes.LastGap(8) != 5 ||
		!slices.Equal(notes.Branches, []archive.Branch{{Epoch: 2, LSN: 7}}) || !notes.Protected[want.Backup] {
		t.Errorf("%+v", notes)
	}
	if err := ar.SetProtected(t.Context(), want.Backup, true); !errors.Is(err, archive.ErrNotFound) {
		t.Errorf("protecting a backup that is being expired: %v", err)
	}

	// An expiry recognizes the notes whose lease has run out, and removes them.
	leased := []string{onlyMatch(t, filepath.Join(folder, "reading-*")), onlyMatch(t, filepath.Join(folder, "expiring-*"))}
	for _, path := range leased {
		must(t, os.Chtimes(path, time.Time{}, time.Unix(1, 0)))
	}
	_, err = ar.Expire(t.Context(), archive.RetentionPolicy{Keep: 1})
	must(t, err)
	for _, path := range leased {
		if _, err := os.Stat(path); err == nil {
			t.Errorf("%s is left", path)
		}
	}
}
