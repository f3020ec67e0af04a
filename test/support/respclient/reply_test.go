//go:build integration

package respclient

import (
	"bufio"
	"fmt"
	"strings"
	"testing"
)

func parse(raw string) (Reply, error) { return Read(bufio.NewReader(strings.NewReader(raw))) }

func TestReadsExactlyOneWholeReply(t *testing.T) {
	for _, c := range []struct{ raw, text, structure, values string }{
		{":-1\r\n", ":-1", ":-1", "[-1] <nil>"},
		{"*-1\r\n", "*-1", "nil", "[] <nil>"},
		{Encode("a\r\n", ""), "a\r\n ", `["a\r\n" ""]`, "[a\r\n ] <nil>"},
		{"%1\r\n+k\r\n~2\r\n_\r\n,1.5\r\n", "+k _ ,1.5", "{+k [nil ,1.5]}", "[k  1.5] <nil>"},
		{"*2\r\n-OOM full\r\n$-1\r\n", "-OOM full $-1", "[-OOM full nil]", "[] OOM full"},
	} {
		r, err := parse(c.raw + "+next\r\n")
		values := strings.TrimSpace(fmt.Sprintln(r.Values()))
		if err != nil || string(r.Raw) != c.raw || r.Text() != c.text || r.String() != c.structure || values != c.values {
			t.Errorf("%q: got %q, %q, %s, %q, %v", c.raw, r.Raw, r.Text(), r, values, err)
		}
		for n := range len(c.raw) {
			if _, err := parse(c.raw[:n]); err == nil {
				t.Errorf("the incomplete reply %q is accepted", c.raw[:n])
			}
		}
	}
}

func TestRejectsMalformedReplies(t *testing.T) {
	for _, raw := range []string{"\n", "?0\r\n", "*x\r\n", "$-2\r\n"} {
		if _, err := parse(raw); err == nil {
			t.Errorf("%q is accepted", raw)
		}
	}
}
