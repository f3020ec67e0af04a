package admin

import (
	"os"
	"testing"
)

func TestPermits(t *testing.T) {
	own := os.Geteuid()
	for _, tc := range []struct {
		a        Allow
		uid, gid int
		ok       bool
	}{
		{Allow{}, 4711, 4711, true},
		{Allow{Users: []int{7}}, 7, 1, true}, {Allow{Users: []int{7}}, 8, 7, false}, {Allow{Groups: []int{7}}, 8, 7, true}, {Allow{Groups: []int{7}}, 7, 8, false},
		{Allow{Users: []int{7}}, 0, 9, true}, {Allow{Users: []int{7}}, own, 9, true},
	} {
		if got := tc.a.Permits(tc.uid, tc.gid); got != tc.ok {
			t.Errorf("%+v permits %d:%d: %t", tc.a, tc.uid, tc.gid, got)
		}
	}
}
