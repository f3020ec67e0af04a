package archive

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"repld/wal"
)

// A target before a gap is reachable, unless a newer epoch may have discarded it.
func TestPathToBeforeAGap(t *testing.T) {
	t.Parallel()
	a := openMemArchive(t, &memStore{}, 0)
	from := wal.Position{Epoch: 1, LSN: 4, Hash: 4}
	log := frames(t, from, 1, 8) // LSN 5 to 20
	second := frames(t, log[7].End(), 2, 3)
	piece := func(f ...*wal.Frame) Chunk {
		c, err := a.PutFrames(t.Context(), f)
		must(t, err)
		return c
	}
	// Each has the records up to LSN 12, and then a gap.
	with := func(later ...Chunk) []Chunk { return append([]Chunk{piece(log[:2]...), piece(log[2:4]...)}, later...) }
	gap := with(piece(log[6:]...))
	newer := with(piece(frames(t, log[5].End(), 2, 2)...))
	for _, tc := range []struct {
		name    string
		chunks  []Chunk
		to      wal.LSN
		epoch   wal.Epoch
		refusal string
	}{
		{"within the first piece", gap, 6, 0, ""},
		{"within the second", gap, 11, 0, ""},
		{"its last record", gap, 12, 0, ""},
		{"in the gap", gap, 13, 0, "end at LSN 12"},
		{"behind it", gap, 18, 0, "end at LSN 12"},
		{"a newer epoch behind it", newer, 11, 0, "use --epoch 1"},
		{"which is not asked for", newer, 11, 1, ""},
		{"no gap at all", with(), 11, 0, ""},
		{"a newer epoch that follows the same one", with(piece(log[6:]...), piece(second...)), 11, 0, ""},
		{"within one chunk", with(piece(log[7], second[0])), 11, 0, ""},
		{"a gap in each epoch", with(piece(log[7], second[0]), piece(second[2])), 11, 0, ""},
		{"an epoch begins in a later gap", with(piece(log[6]), piece(second[2])), 11, 0, "use --epoch 1"},
	} {
		path, err := a.VerifiedReplayPath(t.Context(), tc.chunks, from, tc.to, tc.epoch)
		reached := err == nil && PathEnd(path, from) == 12
		refused := errors.Is(err, ErrGap) && strings.Contains(err.Error(), tc.refusal)
		if (tc.refusal == "" && !reached) || (tc.refusal != "" && !refused) {
			t.Errorf("%s: %d steps, %v", tc.name, len(path), err)
		}
	}
}

// R23, R26: whichever chunks of a history with a rollback are missing, a path has only records of
// the history, and each target is reached unless a gap precedes it or hides the rollback.
func TestPathsWithEverySetOfMissingChunks(t *testing.T) {
	t.Parallel()
	a := openMemArchive(t, &memStore{}, 0)
	first := frames(t, wal.Position{}, 1, 8)
	second := frames(t, first[2].End(), 2, 6)
	history := slices.Concat(first[:3], second)
	var all []Chunk
	for _, piece := range slices.Concat(slices.Collect(slices.Chunk(first, 2)), slices.Collect(slices.Chunk(second, 1))) {
		c, err := a.PutFrames(t.Context(), piece)
		must(t, err)
		all = append(all, c)
	}
	holders := slices.Concat(all[:1], all[:2], all[4:]) // of each frame of the history
	for missing := range 1 << (len(all) - 1) {
		isMissing := func(c Chunk) bool { return missing>>slices.Index(all, c)&1 == 1 }
		chunks := slices.DeleteFunc(slices.Clone(all), isMissing)
		for i, want := range history {
			var at wal.Position
			path, err := a.VerifiedReplayPath(t.Context(), chunks, at, want.Last(), 0)
			if err == nil {
				must(t, a.Frames(t.Context(), path)(at, func(f *wal.Frame) error {
					if f.Last() <= want.Last() {
						at = f.End()
					}
					return nil
				}))
			}
			intact := !slices.ContainsFunc(holders[:max(i, 3)+1], isMissing)
			if (err == nil && at != want.End()) || (err != nil && (intact || !errors.Is(err, ErrGap))) {
				t.Fatalf("missing %09b: reached %s, want %s: %v", missing, at, want.End(), err)
			}
		}
	}
}
