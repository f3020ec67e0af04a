package server

import (
	"bytes"
	"slices"

	"repld/internal/redis/ending"
	"repld/internal/redis/resp"
)

// Clients take some errors to mean that nothing was done and that they may retry. go-redis retries
// a whole pipeline if its first reply is such an error, and ioredis retries all unanswered commands
// when it sees one. The error must therefore also hold for everything sent after the command (R17).
// However, the rest of a long pipeline may arrive much later, when the cause of the error has gone.
//
// After a retryable error, writes are therefore blocked on the connection: the first write that
// would be executed is refused too, and the connection is closed. Reads continue, because repeating
// them is harmless. Package conn lifts the block on a unix socket.

// retryableCode returns the code of an error reply after which clients retry the command and those
// sent after it. ok is false for any other reply.
func retryableCode(reply []byte) (code string, ok bool) {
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

// blockWrites blocks further writes if e got a retryable error, because the client may resend the
// commands after it. A script's own error says nothing about the node, whatever its code.
func (s *Session) blockWrites(e *batchEntry) {
	if s.writeBlock != nil || e.scriptError {
		return
	}
	if code, ok := retryableCode(s.out.Bytes()[e.from:e.to]); ok {
		s.writeBlock = resp.Errorf(code, "This command was refused because an earlier one on this connection was refused. Nothing was done: send it again, on a new connection.")
		if s.submission.seq != nil && e.local {
			s.batch.deferRest() // a submission checks the block only when it begins
		}
	}
}

// closeIfWritesRepeat is called after a refused submission. It closes the connection of a TCP
// client that keeps sending writes to this standby. Behind a proxy, a Kubernetes Service or a DNS
// name, such a client reaches the active only by reconnecting.
func (sub *submission) closeIfWritesRepeat() {
	s := sub.s
	refused := slices.ContainsFunc(s.batch.entries[:s.batch.next], func(e batchEntry) bool {
		return !e.scriptError && bytes.HasPrefix(s.out.Bytes()[e.from:e.to], []byte("-READONLY "))
	})
	if !refused || s.info.Unix || s.relayed {
		return
	}
	if s.writeRefused {
		s.end.Record(ending.Refused)
	}
	s.writeRefused = true
}

// WritesBlocked implements [conn.Session].
func (s *Session) WritesBlocked() bool { return s.writeBlock != nil }

// UnblockWrites implements [conn.Session].
func (s *Session) UnblockWrites() { s.writeBlock = nil }
