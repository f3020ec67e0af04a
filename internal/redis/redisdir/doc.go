// Package redisdir takes over the working directory of a Redis. It imports the data once, and never
// changes a file of Redis.
//
//	DIR/dump.rdb, appendonlydir/   the files of Redis
//	DIR/repld/                     the node's data directory
//	DIR/repld/redis-files          the size and hash of each file of Redis at the import
//	DIR/repld.importing/           the lock, temporary files and data directory of an import
//	DIR/repld.imported             an empty file that outlives the data directory
//
// An import fills a data directory that no client can reach, and commits by renaming it. After a
// crash before that, it starts over. Every later start compares the files of Redis with the record,
// because a difference means that a Redis has accepted writes that the node lacks.
//
// One pure rule, decide, says whether a start imports, serves or is refused.
package redisdir
