package restore

import (
	"strings"
	"testing"

	"repld/internal/archive"
)

func TestServingGroupAsksWhetherArchiveIsMounted(t *testing.T) {
	o := archive.Options{URL: "file://" + t.TempDir(), Cluster: "shop", Create: true}
	ar, err := archive.Open(t.Context(), o)
	must(t, err)
	if got := adviseMount(t.Context(), o); !strings.Contains(got, "is mounted") {
		t.Errorf("an empty archive: %q", got)
	}
	_, err = ar.PutFrames(t.Context(), eightRecords(t).Frames[:1])
	must(t, err)
	if got := adviseMount(t.Context(), o); !strings.Contains(got, "began at 1970-01-01T00:00:10Z") {
		t.Errorf("a new history: %q", got)
	}
}
