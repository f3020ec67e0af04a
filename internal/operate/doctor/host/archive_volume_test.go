package host

import (
	"context"
	"fmt"
	"strings"
	"testing"
)

func TestArchiveOnOwnVolumeIsNoted(t *testing.T) {
	const otherVolume = "/dev"
	dir := t.TempDir()
	for _, tc := range []struct{ data, url, want string }{
		{dir, "file://" + dir, "data volume of a"},
		{otherVolume, "file:///", "root volume of a"},
		{dir, "file://" + otherVolume, "[]"},
		{dir, "s3://bucket/", "[]"},
	} {
		archive := Archive{URL: tc.url, CheckWrite: func(context.Context) error { return nil }}
		c := Check(t.Context(), Options{Node: "a", Data: tc.data, Archives: []Archive{archive}})
		if got := fmt.Sprint(c.Unchecked); !strings.Contains(got, tc.want) {
			t.Errorf("%s: %s, want %q", tc.url, got, tc.want)
		}
	}
}
