//go:build integration

package importfile

import (
	"testing"
)

func TestBulkLoadWritesTheRowsOfRecords(t *testing.T) {
	// The second file repeats most keys of the first, with other sizes and TTLs.
	duplicates := []string{
		everyForm(t, "9000000000000", 300, 1, 2500, 1, 300),
		everyForm(t, "8000000000000", 1, 12_000, 2500),
	}
	for _, files := range [][]string{nil, duplicates} {
		for _, limit := range []int64{0, 1 << 40} {
			want := verifiedLoad(t, limit, func(s *state) error { return eachPart(files, s.load) })
			got := verifiedLoad(t, limit, func(s *state) error { return bulkLoadFiles(t, s, files...) })
			if got.Digest.Hash != want.Digest.Hash {
				t.Errorf("with the limit %d:\ngot  %+v\nwant %+v", limit, got, want)
			}
		}
	}
}
