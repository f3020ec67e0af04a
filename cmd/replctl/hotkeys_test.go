package main

import (
	"strings"
	"testing"

	"repld/internal/operate/admin"
)

func TestHotKeysOfAllGroupsFormOneList(t *testing.T) {
	var text strings.Builder
	writeHotKeys(&text, mergeHotKeys([]*admin.HotKeysResult{
		{Seconds: 5, Accesses: 40, MaxError: 2, Keys: []admin.HotKey{{Name: "warm", Reads: 30}}},
		{Seconds: 5, Accesses: 60, Keys: []admin.HotKey{
			{Group: "g2", Node: "b", Name: "hot", Truncated: true, Reads: 10, Writes: 40},
		}},
	}, 1))
	const want = "accesses to keys in 5 s: 100; a count may be up to 2 too low " +
		"KEY DB READS WRITES SHARE GROUP NODE hot... 0 10 40 50.0 % g2 b"
	if got := strings.Join(strings.Fields(text.String()), " "); got != want {
		t.Error(got)
	}
}
