package resp

import "bytes"

// Elements returns what follows the header of an aggregate reply.
func Elements(reply []byte) []byte {
	_, rest, _ := bytes.Cut(reply, []byte("\r\n"))
	return rest
}

// ReplyLen returns the length of the first reply in b, in either protocol version. It returns
// len(b) if that reply is incomplete.
func ReplyLen(b []byte) int {
	at := 0
	for left := int64(1); left > 0; left-- {
		line, _, found := bytes.Cut(b[at:], []byte("\r\n"))
		if !found || len(line) == 0 {
			return len(b)
		}
		at += len(line) + 2
		n, ok := ParseInt(line[1:])
		if !ok || n < 0 {
			continue
		}
		switch n = min(n, int64(len(b))); line[0] {
		case '$', '=', '!':
			at = min(at+int(n)+2, len(b))
		case '*', '~', '>':
			left += n
		case '%':
			left += 2 * n
		case '|': // attributes precede their reply
			left += 2*n + 1
		}
	}
	return at
}
