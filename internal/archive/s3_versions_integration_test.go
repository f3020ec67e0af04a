//go:build integration

package archive

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// A backup that later versions and delete markers hide can be read as of an earlier time.
func TestHiddenVersionsAreRead(t *testing.T) {
	ctx, c := t.Context(), &clock{}
	c.behind.Store(int64(2 * time.Hour))
	o := Options{URL: serveBucket(t, c, nil), Cluster: "shop", Create: true}
	store, err := OpenStore(o.URL)
	must(t, err)
	must(t, store.(*remoteStore).service.(*s3Service).client.EnableVersioning(ctx, "copies"))
	a, err := Open(ctx, o)
	must(t, err)
	b := mustBackUp(t, a, source(t, 4, "one", "four"))
	c.behind.Store(0)
	must(t, store.Delete(ctx, a.objectKey(b.manifestName())))
	must(t, store.Put(ctx, a.objectKey(objectName(b.Files[0].Object)), strings.NewReader("x"), 1))

	for ago, want := range map[time.Duration]error{time.Hour: nil, -time.Hour: ErrNotFound} {
		at := time.Now().Add(-ago).In(time.FixedZone("", 3600))
		url := o.URL + "&as_of=" + at.Format(time.RFC3339)
		past, err := Open(ctx, Options{URL: url, Cluster: "shop"})
		must(t, err)
		if err := readBack(t, past, b); !errors.Is(err, want) {
			t.Errorf("%s ago: %v, want %v", ago, err, want)
		}
		if !IsRefused(past.NoteGap(ctx, 1)) || CheckURL(url) == nil {
			t.Error("the past can be written")
		}
	}
}
