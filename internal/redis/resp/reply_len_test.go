package resp

import "testing"

func TestReplyLen(t *testing.T) {
	for _, reply := range []string{
		"+OK\r\n", ":12\r\n", "-ERR 3\r\n", "$-1\r\n", "*-1\r\n", "_\r\n", "$0\r\n\r\n", "$4\r\n*1\r\n\r\n", "*0\r\n",
		"*2\r\n*1\r\n:1\r\n$1\r\na\r\n", "%1\r\n+k\r\n~1\r\n,1.5\r\n", "=5\r\ntxt:a\r\n", "|1\r\n+k\r\n:1\r\n#t\r\n",
	} {
		if got := ReplyLen([]byte(reply + ":7\r\n")); got != len(reply) {
			t.Errorf("%q: length %d, want %d", reply, got, len(reply))
		}
		for n := range len(reply) {
			if got := ReplyLen([]byte(reply[:n])); got != n {
				t.Errorf("%q: length %d, want %d", reply[:n], got, n)
			}
		}
	}
}
