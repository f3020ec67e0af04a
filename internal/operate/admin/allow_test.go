package admin

import (
	"os"
	"testing"
)

func TestPermits(t *testing.T) {
	own := os.Geteuid()
	for _, tc := range []struct {
		a        PeerAllowlist
		uid, gid int
		ok       bool
	}{
		{PeerAllowlist{}, 4711, 4711, true},
		{PeerAllowlist{Users: []int{7}}, 7, 1, true}, {PeerAllowlist{Users: []int{7}}, 8, 7, false}, {PeerAllowlist{Groups: []int{7}}, 8, 7, true}, {PeerAllowlist{Groups: []int{7}}, 7, 8, false},
		{PeerAllowlist{Users: []int{7}}, 0, 9, true}, {PeerAllowlist{Users: []int{7}}, own, 9, true},
	} {
		if got := tc.a.Permits(tc.uid, tc.gid); got != tc.ok {
			t.Errorf("%+v permits %d:%d: %t", tc.a, tc.uid, tc.gid, got)
		}
	}
}
