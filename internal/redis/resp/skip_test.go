package resp

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// Wherever a request is given up and however the rest arrives, none of it becomes a command.
func TestSkippedRequestLeavesNoTrace(t *testing.T) {
	const skipped = "*4\r\n$3\r\nSET\r\n$0\r\n\r\n$10\r\nFLUSHALL\r\n\r\n$2\r\nNX\r\n"
	for at := len("*4\r\n"); at < len(skipped); at++ {
		for size := 1; size < len(skipped); size++ {
			r := NewReader(Limits{})
			r.Feed([]byte(skipped[:at]))
			if args, err := r.Next(); args != nil || err != nil || !r.CanSkipRequest() {
				t.Fatalf("after %d bytes: %q, %v", at, args, err)
			}
			r.SkipRequest()
			var got strings.Builder
			for piece := range slices.Chunk([]byte(skipped[at:]+"*1\r\n$4\r\nPING\r\n"), size) {
				r.Shrink()
				r.Feed(piece)
				if args, err := r.Next(); args != nil || err != nil {
					fmt.Fprintf(&got, "%s %v", args, err)
				}
			}
			if got.String() != "[PING] <nil>" || r.HasPartialRequest() {
				t.Fatalf("skipped after %d bytes, in pieces of %d: %s", at, size, &got)
			}
		}
	}
}
