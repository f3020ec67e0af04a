// Package copies has a node keep copies outside the cluster and live from them: an Archiver copies the committed log and makes backups, a Seeder fills a standby from the archive of its own cluster, a
// Shipper follows the archive of another one.
//
// The format is package archive's. None of the three is ever in the way: without the archive everything else goes on, and an alarm says what is missing.
package copies
