package difftest

import (
	"strings"
	"testing"
)

// RunLines sends command lines in order to both servers, in both protocols, and fails t at the
// first difference. Arguments are separated by spaces, and "" is an empty argument. It flushes both
// servers.
func RunLines(t testing.TB, subject, redis Dial, lines string) {
	t.Helper()
	var steps []step
	for line := range strings.Lines(lines) {
		if words := strings.Fields(line); len(words) > 0 {
			for i := range words {
				if words[i] == `""` {
					words[i] = ""
				}
			}
			steps = append(steps, step{commands: [][]string{words}})
		}
	}
	for proto := 2; proto <= 3; proto++ {
		d, err := compare(subject, redis, [connections]int{proto, proto}, steps, nil)
		if err != nil {
			t.Fatal(err)
		}
		if d != nil {
			t.Fatalf("replies differ in RESP%d\n%s%s", proto, transcript(steps[:d.step+1]), d)
		}
	}
}
