// Package resp parses requests and encodes replies of the Redis protocol, versions 2 and 3. It does
// no I/O: a Reader turns bytes into commands and a Writer turns replies into bytes, so that one
// goroutine can serve many connections.
//
// A Reader owns one buffer, into which the peer's bytes are read directly. The arguments of all
// complete commands in it (a batch) are slices of that buffer and are valid until Release:
//
//	     Release moves this to the front        Space returns this
//	                  |                               |
//	+----------------------------------+---------+----+-------+
//	|  command  |  command  | command  | partial |    free    |
//	+----------------------------------+---------+------------+
//	0                                start      len          cap
//
// Guarantees:
//
//   - A request is parsed once. Nothing is scanned again when more bytes arrive, and the result
//     does not depend on how the stream is split into reads.
//   - Nothing is allocated for lengths that a request merely declares. The buffer is at most twice
//     the received size plus a constant, and each received argument costs at most 64 more bytes.
//   - Every limit in Limits is checked before the Reader waits for the bytes concerned.
//   - Error texts are identical to those of Redis. An error is permanent, because the stream cannot
//     be resynchronized: Next keeps returning it.
//
// The protocol: https://redis.io/docs/latest/develop/reference/protocol-spec/.
package resp
