package server

import (
	"bytes"

	"repld/internal/redis/resp"
)

// Clients take some errors to say that nothing was done and that the command may be sent again: go-redis repeats a whole pipeline whose first reply is one,
// ioredis everything that it has no reply to when it sees one. That has to be true for all that was sent behind the command, too (R17), and the rest of a long
// pipeline may arrive much later, when what refused its beginning is over. So a connection on which a command was refused like that writes nothing any more:
// the first write that would be executed is refused as well, and ends it. Reads go on, they do no harm when they are repeated. See pardonIn for who is let off.

// repeatable reports whether clients repeat a command, and what they sent behind it, after an error reply.
func repeatable(reply []byte) (code string, ok bool) {
	if len(reply) == 0 || reply[0] != '-' {
		return "", false
	}
	first, _, _ := bytes.Cut(reply[1:], []byte{' '})
	switch string(first) {
	case "LOADING", "READONLY", "MASTERDOWN", "CLUSTERDOWN", "TRYAGAIN", "NOREPLICAS":
		return string(first), true
	}
	return "", false
}

// bar remembers that e was refused so that its client may repeat what it sent behind it.
func (s *Session) bar(e *entry) {
	if s.barred != nil {
		return
	}
	if code, ok := repeatable(s.out.Bytes()[e.from:e.to]); ok {
		s.barred = resp.Errorf(code, "This command was refused because an earlier one on this connection was refused. Nothing was done: send it again, on a new connection.")
	}
}
