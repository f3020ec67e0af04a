// Package saves decides when a node in place of Redis writes dump.rdb: for SAVE and BGSAVE, by the
// directive save, and at a stop. With appendonly, it also keeps the AOF current. Package redisdir
// writes the files.
//
// The AOF gets appends while a [Cursor] holds its state. It is rewritten for a request and at a
// stop, and otherwise only once the cursor is lost: if the file would double or the disk is short,
// if half of it is deleted data, if a rewrite is cheaper, or if the log or the state has been
// replaced.
//
// Durability does not depend on saves, so a failed one raises an alarm and never stops writes.
//
//   - A request is answered by a save that begins after it. Concurrent requests share one.
//   - Scheduled saves, including failed ones, take at most a twentieth of the time. So do appends.
//   - LASTSAVE changes after each BGSAVE that succeeds, because backup jobs wait for that.
package saves
