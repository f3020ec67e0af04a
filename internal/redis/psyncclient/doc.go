// Package psyncclient connects to a Redis or Valkey server as a replica. It receives an RDB
// snapshot and then every write command with its replication offset. A [Conn] also sends
// ordinary commands, to any server.
//
// # Guarantees
//
//   - Resuming at an offset delivers either each later command exactly once, or a new snapshot.
//   - Incoming data is read immediately and spooled to a file. The source never waits for the
//     consumer, so its replica output buffer does not overflow while a large snapshot is loaded.
//   - Every wait has a timeout. A source that sends nothing for IdleTimeout is considered dead.
package psyncclient
