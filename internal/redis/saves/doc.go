// Package saves decides when a node in place of Redis writes dump.rdb: for SAVE and BGSAVE, by the
// directive save, and at a stop. With appendonly, it also keeps the AOF current. Package redisdir
// writes the files.
//
// The AOF gets appends while a [Cursor] holds its state. Each save and each stop begins with one,
// so a slow step that is cut short leaves a current AOF. A rewrite follows a request, a stop that
// saves, the loss of the cursor, and an append after which the AOF is mostly old data. If it fails,
// the appends go on. An AOF that was deleted is written again only for BGREWRITEAOF, or when
// appendonly is turned on. Until then, saves write only the snapshot, and a stop fails.
//
// One pure rule, facts, says whether the files lack writes, and which step a stop or turning
// appendonly off takes next. The result of a stop is that check, repeated after its last step.
//
// Durability does not depend on saves, so a failed one raises an alarm and never stops writes.
//
//   - A request is answered by a save that begins after it. Concurrent requests share one.
//   - Scheduled saves, including failed ones, take at most a twentieth of the time. So do appends.
//   - One that has found the disk too small is repeated once there is more space, or after
//     a quarter of an hour.
//   - LASTSAVE changes after each BGSAVE that succeeds, because backup jobs wait for that.
package saves
