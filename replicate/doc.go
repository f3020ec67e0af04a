// Package replicate streams a group's log from the active node to its standbys.
//
//   - [Mesh] maintains the connections between nodes.
//   - [Sender] and [Receiver] exchange frames and acks, and seed a standby from a snapshot.
//   - [Progress] finds the position at which two logs diverge.
//   - [CommitRule] decides which records are committed.
//
// To replicate the state of a Go program, use package repld/server, which runs a whole node, as the
// program in examples/go/embed does.
//
// # Guarantees
//
//   - A standby appends the sender's frames byte for byte, after checking their checksum, hash
//     chain, LSN and epoch. It acks an LSN only once it is durable (R1). Receive, fsync and ack
//     happen on one goroutine.
//   - A standby persists an epoch before it sends anything in that epoch. It rejects streams,
//     frames, heartbeats, sync sets and snapshots of older epochs, and replies with the newer one.
//     A sender that learns of a newer epoch reports it (R3, R4, R15).
//   - After any connection failure, streaming resumes from the end of the standby's log, without
//     gaps or duplicates.
//   - A suffix that is not in the sender's history is saved before it is truncated (R9). If the
//     state has applied part of it, the node is rebuilt from a snapshot; writes are never undone
//     (R15).
//   - A standby reports a committed LSN only up to its own durable LSN, and only while its log is a
//     prefix of the sender's (R7).
//   - A node that is empty, has been seeded, or has lost acknowledged records is not a data voter,
//     so its log does not count for commits or promotions. It becomes one when it has everything
//     that the active had when it joined (R11).
//   - Every wait has a deadline or a heartbeat, and every length is checked against a limit before
//     memory is allocated (R12).
//
// The package relies on the guarantees of package wal. It assumes that Fence.Observe persists
// before it returns, and that all nodes are configured with the same peer names and addresses.
//
// # Sessions
//
// Each pair of nodes has one yamux session. The node whose name sorts first dials, but both accept
// connections.
//
//	dialer                                    acceptor
//	  TCP, and TLS if WrapClient and WrapServer add it
//	  preface: cluster, node, to, incarnation, versions, checksum ──►
//	  ◄── preface, or a refusal
//	  preface, or a refusal ──►
//	  without TLS, all further data has chained checksums (checksumConn, W11)
//	  yamux streams, each starting with its kind and group
//
// A peer is refused if it belongs to another cluster, has an unexpected name, is more than one
// release apart, has this node's incarnation, or has a different incarnation than the live session
// with the same name. Both sides log the same reason, once each time it changes. A second session
// of the same incarnation replaces the first.
//
// Both sides send pings, and close the session if they receive nothing for IdleTimeout. A failed
// write also closes the session, because yamux can report failure for bytes that still arrive.
//
// # Log streams
//
// The standby opens a stream of kind "log". Each message consists of a type (u8), a payload length
// (u32, little endian) and the payload. Control messages are strict JSON of at most 64 KiB; frames,
// heartbeats, acks and file data are binary.
//
//	standby (Receiver)                    sender (Sender)
//	  hello: group, node, epoch, start, end, applied, voter, purpose ──►
//	                                      check the epoch and MayServe
//	  ◄── welcome: epoch, holder, sync set, committed, end
//	      (or reject: code, message, epoch, holder)
//	  Fence.Observe persists the epoch
//	                                      is the standby's end (LSN, hash) in this log?
//	  ◄── probe: LSN                      if not, binary search for the last common position
//	  probed: position ──►                …
//	  ◄── begin: from
//	  save and truncate the suffix after from (or rebuild ──►, and a snapshot follows)
//	  ready: at ──►
//	  ack ──►
//	  ◄── frame ◄── frame ◄── frame       sent when published, before the sender's fsync
//	  one append, one fsync
//	  ack: epoch, durable, applied, sync version, voter ──►
//	  ◄── heartbeat: epoch, committed, end, wall clock
//	                                      every 100 ms, and soon after a commit
//	  ack ──►
//	  ◄── sync: set
//	  Fence.Observe persists the set
//	  ack ──►
//
// If the sender has trimmed the records that the standby needs, or the standby must be rebuilt, the
// sender first sends a snapshot on the same stream. Writes continue in the meantime.
//
//	◄── manifest
//	want: names of the missing files ──►
//	◄── file: name, size ◄── data ◄── data …    with heartbeats; throttled by BulkRate
//	verify each file on close; then check the whole snapshot, rename and install it
//	resumed: start, end, applied ──►            the search restarts from there
//
// A standby whose disk is too small rejects the manifest or a file with CodeNoSpace, and also
// frames while it copies the log. After that, and after [Sender.FailSeeds], the sender refuses the
// next snapshots for a while and states the cause.
//
// The binary payloads are little endian:
//
//	heartbeat: epoch u64 | committed LSN u64 | end LSN u64 | unix ns i64
//	ack:       epoch u64 | durable LSN u64 | applied LSN u64 | sync set version u64 | voter u8
//
// A fast-forward (R5) uses the same protocol to copy the log of a peer that is not active. The
// receiver adopts no sync set, its acks do not count, and the stream ends once its log is durable
// at the target position.
//
// # Standby states
//
// See [Progress] for the state diagram, and testdata/progress for example transcripts.
package replicate
