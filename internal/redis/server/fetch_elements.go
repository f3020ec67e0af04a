package server

import (
	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/redis/commands"
)

// The limits of the row names that one fetch holds in memory.
const (
	maxFetchedElements = 16 << 10
	maxFetchedLength   = 1 << 10 // of a key and an element
)

// elementArgs locates the fields or members that a command looks up in the key at argument 1. It is
// only a hint: an option that it mistakes for an element costs a look at the Bloom filters.
type elementArgs struct {
	typ         kv.Type
	first, step int // a step of 0 means one element
}

func elementArgsOf(q queuedCommand) (_ elementArgs, ok bool) {
	switch q.cmd.Name {
	case "hget", "hexists", "hstrlen", "hsetnx", "hincrby", "hincrbyfloat":
		return elementArgs{kv.TypeHash, 2, 0}, true
	case "hmget", "hdel", "hgetdel", "hgetex", "hpersist", "httl", "hpttl", "hexpiretime", "hpexpiretime",
		"hexpire", "hpexpire", "hexpireat", "hpexpireat":
		return elementArgs{kv.TypeHash, 2, 1}, true
	case "hset", "hmset", "hsetex":
		return elementArgs{kv.TypeHash, 2 + len(q.args)%2, 2}, true
	case "sadd", "srem", "sismember", "smismember":
		return elementArgs{kv.TypeSet, 2, 1}, true
	case "zscore", "zmscore", "zrank", "zrevrank", "zrem", "geopos", "geohash", "geodist":
		return elementArgs{kv.TypeZSet, 2, 1}, true
	case "zadd", "zincrby":
		return elementArgs{kv.TypeZSet, 3 + len(q.args)%2, 2}, true
	case "geoadd":
		return elementArgs{kv.TypeZSet, 4 + (len(q.args)+1)%3, 3}, true
	}
	return elementArgs{}, false
}

// addElements adds up to limit elements of a command to miss, and returns their number.
func addElements(miss *kv.Miss, db int, q queuedCommand, limit int) (n int) {
	where, more := elementArgsOf(q)
	for i := where.first; more && i < len(q.args) && n < limit; i += where.step {
		if key, element := q.args[1], q.args[i]; len(key)+len(element) <= maxFetchedLength {
			miss.AddElement(db, key, collection.ElementRowName(where.typ, element))
			n++
		}
		more = where.step > 0
	}
	return n
}

// gainsFromFetch reports whether a read and its batch would otherwise wait for one element after
// the other.
func (s *Session) gainsFromFetch(e *batchEntry) bool {
	if e.prefetched || !e.cmd.Has(commands.Read) {
		return false
	}
	_, ok := elementArgsOf(queuedCommand{e.cmd, e.args})
	return ok && (len(e.args) > 3 || len(s.batch.entries) > 1)
}
