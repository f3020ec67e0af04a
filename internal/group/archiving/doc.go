// Package archiving connects a running group to an archive (see package archive for the format).
//
//   - [Archiver] uploads the committed log and takes backups.
//   - [Comparer] checks that this node sees the archive that another one writes.
//   - [Seeder] initializes a standby from its own cluster's archive.
//   - [Shipper] replays another cluster's archive (log shipping).
//
// None of them blocks writes or failover. If the archive is unavailable, the group keeps running
// and raises an alarm.
package archiving
