// Package server implements the Redis protocol server: listeners, sessions and the command table.
//
//	socket ──►  conn  ──► resp.Reader ──► Session ──reads only──► Backend.View ───┐
//	  ▲        (I/O,                      (batch)                                 ▼
//	  │       deadlines)                     └──any write──► Backend.Submit ──► handlers
//	  │                                                     (sequencer lock)      │
//	  └────────── once the batch is committed and applied ◄───── resp.Writer ◄────┘
//
// All complete commands received so far form one batch. A read-only batch is served from committed
// and applied state. A batch with a write runs entirely under the group's sequencer lock and sees
// the effects in flight, so a pipeline reads its own writes. Each command with effects becomes one
// record, and so does a whole EXEC. Replies are encoded during execution and sent when the Backend
// reports that everything is committed and applied.
//
// Commands that may wait, query the Backend or iterate over many keys form their own batch, and do
// not run under the lock unless they are inside EXEC. A batch ends early when the ACL user changes,
// and when its records get large, because the Backend checks capacity only between batches.
//
// A [Session] is a state machine that is independent of its socket: package conn drives it for a
// client, and a [linkHandler] for a standby. Its comment describes the types that it consists of.
//
// # Guarantees
//
//   - A write is acknowledged only after the Backend reports success. A refused write gets the
//     reason as its reply, and the reads in its batch are served from committed state. If the
//     outcome is unknown (R13), each command in the batch that had effects or may have seen them
//     gets -UNKNOWN, a code that clients do not retry automatically.
//   - Replies and error texts match Redis 7.0 byte for byte. Package difftest compares them.
//   - Multi-key reads, such as MGET, EXISTS or a read-only EXEC, see a single consistent state.
//   - Whatever a client does, the memory of each of the MaxClients connections is bounded by
//     Limits, MaxOutputBytes and MaxTransactionBytes. Timeouts close connections that are idle,
//     leave a request incomplete or do not read.
//   - A command that blocks on a key (BLPOP, XREAD BLOCK) needs no goroutine, is served in arrival
//     order, and pops nothing for a client that has disconnected (see [keyWait]).
//   - A command that needs the disk is restarted, and waits neither on an event loop nor under the
//     sequencer lock (R22; see restart.go).
//   - A published message is sent once everything executed before it is committed.
//   - Behind the gate of a reshard, no command uses data, publishes or subscribes (see gate.go).
//   - A panic in a command aborts its record and closes only its connection.
//
// # Differences from Redis
//
//   - An expiry time in the past deletes the key immediately (SET ... EXAT). Expired keys count in
//     DBSIZE until the active deletes them.
//   - KEYS, SCAN and KV.RANGE return keys in byte order, and RANDOMKEY is not uniform. Package
//     commands describes SCAN cursors.
//   - OBJECT ENCODING reports the encoding that Redis would choose if the value were written at
//     once.
//   - FAILOVER replies when the switchover is complete. It is refused inside MULTI, and so is its
//     FORCE option anywhere.
//   - WAIT without a timeout ends after an hour. WAITAOF always counts this node, because no write
//     is acknowledged before it is durable here.
//   - On connections whose commands may be forwarded, commands that change how later commands are
//     executed or answered, such as AUTH and HELLO, are refused inside MULTI.
//   - WATCH is refused wherever writes are.
//   - CONFIG SET applies a few parameters, such as maxclients, timeout and slowlog-*. It rejects
//     values that promise unsupported behavior, and stores the rest.
//   - ROLE and INFO report LSNs instead of replication offsets.
//
// # Assumptions
//
// The Backend calls done exactly once, within a bounded time (R12) and in LSN order. The wall clock
// is used only for expiry. A batch reads it when it begins, under the lock if it writes, and again
// between commands once a millisecond has passed.
package server
