// Package events implements a node's event journal, which operators read after an incident.
//
// The journal answers questions such as "why did it fail over last night", so it survives restarts
// and stays small. Safety does not depend on it: no operation waits for it or bases a decision on
// it, and a write error only raises an alarm.
//
// Guarantees:
//
//   - Record never waits for the disk or for a lock that is held during I/O. Events beyond the
//     queue limit are dropped and counted, and the next write records the count.
//   - Two files of at most MaxBytes each hold the newest events: events.jsonl, and
//     events.old.jsonl, which is replaced when the first one is full.
//   - Operator actions (Audit) go to audit.jsonl and audit.old.jsonl, so that other events cannot
//     displace them. Clients' commands (Command) go to commands.jsonl and commands.old.jsonl, so
//     that they displace no other events, and repetitions share an event; see [Log.RecordCommand].
//   - A damaged line (a torn write, a flipped bit, zeros after a power cut) is skipped and counted.
//     The lines around it are still read.
//   - An event is synced shortly after Record returns, so the last events before a power cut may be
//     missing.
//
// Each line is a JSON object, so any JSON Lines tool can read the journal. Its last member is the
// xxhash64 of the preceding text:
//
//	{"seq":17,"time":"…","kind":"role","msg":"…","attrs":{…},"sum":"81b2c3d4e5f60718"}
//	└─────────────────────── hashed ───────────────────────┘
package events
