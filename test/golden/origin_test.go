package golden

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"testing"
	"time"

	"repld/internal/archive"
	"repld/internal/group/restore/rules"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/wal"
)

// eachArchivedRecord calls fn with the records of one generation of a golden archive.
func eachArchivedRecord(t *testing.T, golden string, generation int, fn func(wal.Record) error) {
	t.Helper()
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(golden)))
	o := archive.Options{URL: "file://" + dir, Cluster: "golden", Generation: generation}
	ar, err := archive.Open(t.Context(), o)
	must(t, err)
	chunks, err := ar.Chunks(t.Context())
	must(t, err)
	for _, c := range chunks {
		must(t, ar.ReadChunk(t.Context(), c, func(f *wal.Frame) error { return f.Each(fn) }))
	}
}

// TestRecordOrigins reads the records of the commands in origin/write.sh.
func TestRecordOrigins(t *testing.T) {
	var got []layout.Origin
	eachArchivedRecord(t, "origin/archive", 1, func(r wal.Record) error {
		origin, err := layout.ReadOrigin(r)
		if !reflect.ValueOf(origin).IsZero() {
			got = append(got, origin)
		}
		return err
	})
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

// TestChannelAndRestoreNotes reads the records of the commands in record-notes/write.sh.
func TestChannelAndRestoreNotes(t *testing.T) {
	type notes struct {
		channels   []layout.Channel
		anyChannel bool
		restored   layout.RestoreSource
	}
	got := map[wal.LSN]notes{}
	eachArchivedRecord(t, "record-notes/archive", 1, func(r wal.Record) error {
		channels, complete, err := layout.ReadChannels(r)
		must(t, err)
		origin, err := layout.ReadOrigin(r)
		if n := (notes{channels, !complete, origin.Restored}); !reflect.ValueOf(n).IsZero() {
			got[r.LSN] = n
		}
		return err
	})
	want := map[wal.LSN]notes{
		3: {channels: []layout.Channel{{Name: "news"}, {Name: "orders", Shard: true}}},
		4: {anyChannel: true},
		6: {restored: layout.RestoreSource{Target: 4, Through: 5}},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

// TestLossesAndAwaitedSalvage reads the records of losses/write.sh. The first four are those of
// state5, which have no notes on losses.
func TestLossesAndAwaitedSalvage(t *testing.T) {
	var got []string
	eachArchivedRecord(t, "losses/archive", 1, func(r wal.Record) error {
		changes, err := keychange.DecodeWithOrigin(r, time.Time{})
		if o := changes.Origin; o.FormerVersion != 0 {
			got = append(got, fmt.Sprint(r.LSN, " raises ", o.FormerVersion, " to ", o.Version))
		}
		for _, k := range changes.Keys {
			if (k.Taken || k.Loss != 0) && (r.LSN > 4 || k.Key == "set") {
				got = append(got, fmt.Sprint(r.LSN, " ", k.Key, " ", k.Taken, " ", k.Loss))
			}
		}
		return err
	})
	want := []string{
		"3 set false 128", "4 set false 128", "6 raises 5 to 6",
		"9 k:taken true 0", "10 k:deleted false 2", "11 k:list false 5",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}

	settings := map[string]*string{}
	eachArchivedRecord(t, "losses/archive", 2, func(r wal.Record) error { return layout.ApplyToSettings(r, settings) })
	awaited, err := rules.DecodeAwaited(admin.ValueOrZero(settings[rules.AwaitedSetting]))
	must(t, err)
	if want := (rules.Awaited{
		Cluster: "golden", History: "TFUWWBNIQS7OMWFQSUDH7OYO7T",
		Ranges: []admin.AwaitedRange{{Name: "12-13-0cf4eeae8e0eab6d", Except: "SET mistake"}},
	}); !reflect.DeepEqual(awaited, want) {
		t.Errorf("got %+v", awaited)
	}
}
