// Package heartbeat carries heartbeats and vote requests (polls) between nodes, on dedicated
// connections.
//
// # Guarantees
//
//   - Each node sends every other node one heartbeat per interval and gets a response. The active's
//     heartbeats are the push kind, and a standby's heartbeats to the active are the pull kind.
//     Both carry a [failover.Beat].
//   - A heartbeat queues only behind other heartbeats and one confirmation. Its connection
//     carries no bulk data, requests low delay (IP_TOS), and can use a separate address.
//   - A connection that the peer closes or resets is reported immediately, and so is a refused
//     dial once all connections with the peer have ended. Together they prove that the process is
//     dead.
//   - Each network path to a peer has its own heartbeats. A refusal is reported only if all paths
//     refuse, because a single firewall does not prove that the process is dead.
//   - The links of quiesced groups take turns sending heartbeats (RoundRobin), each at least once
//     in ten intervals.
//   - No write, read or dial lasts longer than the timeout. A connection without responses is
//     replaced.
//
// # Assumptions
//
// Connections returned by Dial or passed to Serve have completed the node handshake, so the peer's
// name is as trustworthy as the transport.
//
// # Wire
//
// A message is a little-endian u32 length (at most 64 KiB) followed by JSON. Each request has a
// sequence number and is answered, in order, by a response with the same number.
//
// A message of length 0 asks whether the peer still supports the last heartbeat on that connection
// (R14). The answer is a little-endian u64: the epoch of that heartbeat, or 0 if it does not.
package heartbeat
