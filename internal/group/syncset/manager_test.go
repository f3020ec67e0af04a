package syncset

import (
	"strings"
	"testing"

	"repld/wal"
)

// R6: with private token stores, a change adds or removes at most one member.
func TestCheckSingleChange(t *testing.T) {
	current := wal.SyncSet{Members: []string{"b", "c"}, K: 1}
	for members, allowed := range map[string]bool{
		"c b": true, "b": true, "b c d": true, "b d": false, "d e": false, "b c d e": false,
	} {
		err := checkSingleChange(current, wal.SyncSet{Members: strings.Fields(members), K: 1})
		if (err == nil) != allowed {
			t.Errorf("change to [%s]: error %v, want allowed = %t", members, err, allowed)
		}
	}
}
