package verify

import (
	"strings"
	"testing"

	"repld/internal/operate/admin"
	"repld/wal"
)

func TestOnlyMajorityOrOperatorDecidesWhatIsWrong(t *testing.T) {
	// copies has a digest for each of the nodes a, b and so on, or "-" if it gave none. "x" is
	// the digest 1 on a node that is marked as wrong.
	for _, test := range []struct{ copies, trusted, wrong string }{
		{"111", "", ""}, {"12", "", ""}, {"123", "", ""}, {"1122", "", ""}, {"12-", "", ""}, {"112--", "", ""},
		{"121", "", "b"}, {"211", "", "a"}, {"1112-", "", "d"},
		{"2x1", "", "b"}, {"1x2", "", "b"}, {"xx2", "", "ab"}, {"111x2", "", "e"},
		{"x11", "", ""}, {"x22", "", "a"}, {"x2", "", "a"}, {"x22", "a", "bc"},
		{"211", "a", "bc"}, {"12", "b", "a"}, {"-12", "a", ""},
	} {
		var all []admin.NodeDigest
		for i, digest := range test.copies {
			all = append(all, admin.NodeDigest{Node: string(rune('a' + i)), Digest: wal.Hash(digest)})
			if digest == 'x' {
				all[i].Digest, all[i].MarkedWrong = '1', true
			}
			if digest == '-' {
				all[i].Error = "no answer"
			}
		}
		if got := strings.Join(wrongCopies(all, test.trusted), ""); got != test.wrong {
			t.Errorf("%+v: %q", test, got)
		}
	}
}
