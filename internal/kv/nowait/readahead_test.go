package nowait

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

type prefetchRecorder struct {
	vfs.File
	ranges [][2]int64
}

func (p *prefetchRecorder) Prefetch(offset, length int64) error {
	p.ranges = append(p.ranges, [2]int64{offset, offset + length})
	return nil
}

func TestFirstReadaheadWaitsForAMiss(t *testing.T) {
	file, fs := new(prefetchRecorder), Wrap(vfs.NewMem())
	fs.seesPageCache.Store(true)
	open := &table{File: file, fs: fs}
	_ = open.Prefetch(1000, firstReadahead)
	_ = open.Prefetch(0, 2*firstReadahead)
	for _, offset := range []int64{999, 1000 + firstReadahead, 5000, 9000} {
		open.recordMiss(offset)
	}
	if want := [][2]int64{{0, 2 * firstReadahead}, {5000, 1000 + firstReadahead}}; !slices.Equal(file.ranges, want) {
		t.Errorf("prefetched %v, want %v", file.ranges, want)
	}
}
