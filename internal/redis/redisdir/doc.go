// Package redisdir takes over the working directory of a Redis. It imports the data once, and then
// replaces the files of Redis with the node's saves.
//
//	DIR/dump.rdb, appendonlydir/   the files of Redis: those that were imported, or the last save
//	DIR/dump.rdb.load              the operator's request to replace the data with that file
//	DIR/repld/                     the node's data directory; repld-NAME for a further instance
//	DIR/repld/redis-files          the record: size and hash of each file that is the node's own
//	DIR/repld/redis-inodes         their inodes, which reveal an equal file that was put back
//	DIR/repld/redis-aof            the position at which appends may continue the AOF
//	DIR/repld/redis-restore        the last restore, which has made the record's LSN meaningless
//	DIR/repld/redis-serial.N       an empty file that each start, save and stop renames
//	DIR/repld.instance             the names of the files of the instance that owns the data
//	DIR/repld.importing/           the lock, temporary files and data directory of an import
//	DIR/repld.imported             an empty file that outlives the data directory
//	DIR/repld.original/            imported or damaged files that a save has replaced
//	DIR/repld.replaced-TIME/       the data directory before a requested load
//
// An import fills a data directory that no client can reach, and commits by renaming it. After a
// crash before that, it starts over. Every later start and every save compares the files with the
// record, because a difference means that a Redis has run, or that someone has restored a backup.
// A start without the file that Redis would load is refused too, because its deletion may be meant
// to erase the keys, unless the node has none. An AOF that is deleted while the node runs stays so,
// as with Redis, until a client asks for a new one.
//
// A save adds its files to the record before it renames them, and removes the old entries
// afterwards. After a crash at any step, each file is therefore complete and in the record.
//
// The AOF has the layout of Redis: a base that never changes, an incremental part, and a manifest.
// A rewrite gives both parts a new number, and commits by renaming the manifest. A copy across one
// therefore lacks a listed file, and does not load. The single file of Redis 6 keeps its form.
//
// An append first records the size and hash that the incremental part will have. It then writes and
// syncs an open guard, the commands, and the byte that commits them. A crash before that byte
// leaves the old content and the open guard. Redis loads the former, and the next start cuts off
// the latter.
//
// A Redis that starts and writes nothing at most rewrites the manifest, which is no difference.
// While it runs, the node leaves the AOF alone.
//
// Unpacking a copy of the volume replaces the record too, but removes no file, so recovery could
// find the newer data or a mix. It also leaves two serial files, which refuses the start before
// recovery. That needs neither inodes nor times, so a copy in an empty directory starts.
//
// One pure rule, decide, says whether a start imports, serves or is refused. Another, decideOwner,
// says whether the data belongs to the instance. A third, advisesAOF, chooses the file that a
// refusal offers to load. Neither a start nor a remedy ends with older data than the directory has,
// unless the message names what it gives up.
package redisdir
