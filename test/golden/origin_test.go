package golden

import (
	"os"
	"reflect"
	"testing"

	"repld/internal/archive"
	"repld/internal/kv/layout"
	"repld/wal"
)

// TestRecordOrigins reads the records of the commands in origin/write.sh.
func TestRecordOrigins(t *testing.T) {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS("origin/archive")))
	ar, err := archive.Open(t.Context(), archive.Options{URL: "file://" + dir, Cluster: "golden"})
	must(t, err)
	chunks, err := ar.Chunks(t.Context())
	must(t, err)
	var got []layout.Origin
	collect := func(r wal.Record) error {
		origin, err := layout.ReadOrigin(r)
		if !reflect.ValueOf(origin).IsZero() {
			got = append(got, origin)
		}
		return err
	}
	for _, c := range chunks {
		must(t, ar.ReadChunk(t.Context(), c, func(f *wal.Frame) error { return f.Each(collect) }))
	}
	want := []layout.Origin{
		{Version: 4},
		{Computed: true},
		{Sources: []layout.SourceKey{{Database: 3, Key: []byte("from")}}},
		{Flushed: []int{3}, Emptied: []int{3}},
		{Expiry: true},
		{Eviction: true},
		{Expiry: true}, // the chunks of the evicted value
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}
