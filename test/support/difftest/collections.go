package difftest

import (
	"fmt"
	"strconv"
	"strings"
)

// typedKey returns a key that usually holds the given type.
func (g generator) typedKey(kind string) string {
	if g.IntN(25) == 0 {
		return pick(g, "k0", "h0", "l0", "s0", "z0", "x0", "none")
	}
	return kind + strconv.Itoa(g.IntN(3))
}

// element returns one of a few elements, so that commands interact. Some are long enough to change
// a collection's encoding.
func (g generator) element() string {
	switch g.IntN(30) {
	case 0:
		return strings.Repeat("long", 10+g.IntN(600))
	case 1:
		return g.value()
	case 2:
		return g.integer()
	}
	return pick(g, "a", "b", "c", "d", "e", "f") + strconv.Itoa(g.IntN(g.cardinality()))
}

// cardinality returns how many distinct elements to choose from, usually few.
func (g generator) cardinality() int { return pick(g, 2, 2, 5, 60) }

func (g generator) elements(limit int) []string {
	var list []string
	for range 1 + g.IntN(limit) {
		list = append(list, g.element())
	}
	return list
}

// maxElements returns the maximum number of elements for one command. It is occasionally large, so
// that collections grow.
func (g generator) maxElements() int {
	if g.IntN(15) == 0 {
		return 150
	}
	return 5
}

func (g generator) index() string {
	if g.IntN(12) == 0 {
		return g.integer()
	}
	return strconv.Itoa(g.IntN(16) - 8)
}

func (g generator) count() string {
	return pick(g, "0", "1", "2", "3", "1000", "-1", "x", "")
}

func join(lists ...[]string) []string {
	var all []string
	for _, l := range lists {
		all = append(all, l...)
	}
	return all
}

func (g generator) hashCommand() []string {
	key := g.typedKey("h")
	switch g.IntN(16) {
	case 0, 1, 2, 3:
		args := []string{pick(g, "hset", "hset", "hmset"), key}
		for range 1 + g.IntN(g.maxElements()) {
			args = append(args, g.element(), g.element())
		}
		return args
	case 4:
		return []string{"hsetnx", key, g.element(), g.element()}
	case 5:
		return []string{pick(g, "hget", "hexists", "hstrlen"), key, g.element()}
	case 6:
		return join([]string{"hmget", key}, g.elements(4))
	case 7, 8:
		return join([]string{"hdel", key}, g.elements(g.maxElements()))
	case 9:
		return []string{"hincrby", key, g.element(), g.integer()}
	case 10:
		return []string{"hincrbyfloat", key, g.element(), g.float()}
	case 11:
		return append([]string{"hscan", key, pick(g, "0", "0", "x", "")}, g.scanOptions()...)
	case 12:
		return append([]string{"hrandfield", key}, g.options([]string{g.count()}, []string{"withvalues"}, []string{"foo"})...)
	case 13:
		return []string{"object", "encoding", key}
	}
	return []string{pick(g, "hlen", "hgetall", "hkeys", "hvals"), key}
}

func (g generator) scanOptions() []string {
	return append(g.options([]string{"match", g.pattern()}, []string{"count", pick(g, "100", "0", "x")}, []string{"foo"}), "count", "10000")
}

func (g generator) listCommand() []string {
	key := g.typedKey("l")
	end := func() string { return pick(g, "left", "right", "LEFT", "foo", "left", "right") }
	switch g.IntN(18) {
	case 0, 1, 2, 3:
		return join([]string{pick(g, "lpush", "rpush", "rpush", "lpushx", "rpushx"), key}, g.elements(g.maxElements()))
	case 4, 5:
		return append([]string{pick(g, "lpop", "rpop"), key}, g.options([]string{g.count()})...)
	case 6:
		return []string{"linsert", key, pick(g, "before", "after", "AFTER", "foo"), g.element(), g.element()}
	case 7:
		return []string{"lset", key, g.index(), g.element()}
	case 8:
		return []string{"lrem", key, g.index(), g.element()}
	case 9:
		return []string{"ltrim", key, g.index(), pick(g, g.index(), "-1", "100")}
	case 10:
		return []string{"lindex", key, g.index()}
	case 11:
		return append([]string{"lpos", key, g.element()}, g.options([]string{"rank", pick(g, "0", "1", "-1", "2", "-2", "5", "x")}, []string{"count", g.count()}, []string{"maxlen", g.count()}, []string{"foo"})...)
	case 12:
		return []string{"rpoplpush", key, g.typedKey("l")}
	case 13:
		return []string{"lmove", key, g.typedKey("l"), end(), end()}
	case 14:
		return join([]string{"lmpop", pick(g, "1", "2", "2", "0", "x", "9"), key, g.typedKey("l"), end()}, g.options([]string{"count", g.count()}, []string{"foo"}))
	case 15:
		return []string{pick(g, "llen", "type"), key}
	}
	return []string{"lrange", key, g.index(), pick(g, g.index(), "-1")}
}

func (g generator) setKeys() []string {
	var keys []string
	for range 1 + g.IntN(3) {
		keys = append(keys, g.typedKey("s"))
	}
	return keys
}

func (g generator) setTypeCommand() []string {
	key := g.typedKey("s")
	switch g.IntN(16) {
	case 0, 1, 2, 3:
		if g.IntN(3) == 0 {
			args := []string{"sadd", key}
			for range 1 + g.IntN(g.maxElements()) {
				args = append(args, strconv.Itoa(g.IntN(300)))
			}
			return args
		}
		return join([]string{"sadd", key}, g.elements(g.maxElements()))
	case 4, 5:
		return join([]string{"srem", key}, g.elements(g.maxElements()))
	case 6:
		return join([]string{pick(g, "sismember", "smismember"), key}, g.elements(2))
	case 7:
		return []string{"smove", key, g.typedKey("s"), g.element()}
	case 8:
		return []string{"spop", key, pick(g, "0", "100000", "-1", "x")}
	case 9:
		return append([]string{"srandmember", key}, g.options([]string{g.count()})...)
	case 10:
		return append([]string{pick(g, "sinter", "sunion", "sdiff")}, g.setKeys()...)
	case 11:
		return join([]string{pick(g, "sinterstore", "sunionstore", "sdiffstore"), key}, g.setKeys())
	case 12:
		return join([]string{"sintercard", pick(g, "1", "2", "2", "0", "x", "9"), key, g.typedKey("s")}, g.options([]string{"limit", g.count()}, []string{"foo"}))
	case 13:
		return append([]string{"sscan", key, pick(g, "0", "0", "x")}, g.scanOptions()...)
	case 14:
		return []string{"object", "encoding", key}
	}
	return []string{pick(g, "scard", "smembers", "type"), key}
}

func (g generator) score() string {
	switch g.IntN(12) {
	case 0:
		if f := g.float(); strings.Trim(f, "-0.") != "" {
			// Whether -0 becomes 0 depends on the set's encoding in Redis.
			return f
		}
	case 1:
		return pick(g, "inf", "-inf", "+inf", "nan", "x", "")
	}
	return pick(g, "0", "1", "2", "3", "1.5", "-2", fmt.Sprint(g.IntN(100)))
}

// collectionCommand returns a command on a collection's elements or on its key as a whole.
func (g generator) collectionCommand() []string {
	switch g.IntN(23) {
	case 18, 19, 20, 21, 22:
		return g.streamCommand()
	case 14, 15, 16, 17:
		return g.sortedSetCommand()
	case 0, 1, 2, 3:
		return g.hashCommand()
	case 4, 5, 6, 7:
		return g.listCommand()
	case 8, 9, 10, 11:
		return g.setTypeCommand()
	}
	kind := pick(g, "h", "l", "s", "z", "x")
	switch g.IntN(6) {
	case 0:
		return []string{pick(g, "rename", "renamenx"), g.typedKey(kind), g.typedKey(kind)}
	case 1:
		return []string{"copy", g.typedKey(kind), g.typedKey(kind), "replace"}
	case 2:
		return []string{"del", g.typedKey(kind)}
	case 3:
		return []string{"expire", g.typedKey(kind), g.seconds()}
	case 4:
		return []string{"persist", g.typedKey(kind)}
	}
	return []string{"set", g.typedKey(kind), "text"}
}

func (g generator) sortedSetCommand() []string {
	key := g.typedKey("z")
	lex := func() string {
		return pick(g, "-", "+", "[a", "(b1", "[c", "(c", "[zz", "x", "", "["+g.element())
	}
	bound := func() string { return pick(g, "", "", "", "(") + g.score() }
	limit := []string{"limit", g.index(), g.count()}
	sources := func() []string {
		args := []string{pick(g, "1", "2", "2", "2", "0", "x", "9"), g.typedKey("z"), pick(g, g.typedKey("z"), g.typedKey("s"))}
		return join(args, g.options([]string{"weights", g.score(), g.score()}, []string{"aggregate", pick(g, "sum", "min", "max", "foo")}, []string{"withscores"}, []string{"foo"}))
	}
	// All members have the same score; otherwise lexical ranges are undefined.
	equal := "y" + strconv.Itoa(g.IntN(2))
	switch g.IntN(25) {
	case 24:
		args := []string{"zadd", equal}
		for range 1 + g.IntN(g.maxElements()) {
			args = append(args, "0", g.element())
		}
		return args
	case 0, 1, 2, 3, 4:
		args := []string{"zadd", key}
		if g.IntN(4) == 0 {
			args = append(args, g.options([]string{"nx"}, []string{"xx"}, []string{"gt"}, []string{"lt"}, []string{"ch"}, []string{"incr"})...)
		}
		for range 1 + g.IntN(g.maxElements()) {
			args = append(args, g.score(), g.element())
		}
		return args
	case 5:
		return []string{"zincrby", key, g.score(), g.element()}
	case 6:
		return join([]string{"zrem", key}, g.elements(g.maxElements()))
	case 7:
		return append([]string{pick(g, "zpopmin", "zpopmax"), key}, g.options([]string{g.count()})...)
	case 8:
		return join([]string{"zmpop", pick(g, "1", "2", "2", "0", "x", "9"), key, g.typedKey("z"), pick(g, "min", "max", "MAX", "foo")}, g.options([]string{"count", g.count()}, []string{"foo"}))
	case 9:
		return join([]string{pick(g, "zscore", "zmscore", "zrank", "zrevrank"), key, g.element()})
	case 10:
		return []string{"zremrangebyrank", key, g.index(), g.index()}
	case 11:
		return []string{pick(g, "zremrangebyscore", "zcount", "zcount"), key, bound(), bound()}
	case 12:
		return []string{pick(g, "zremrangebylex", "zlexcount", "zlexcount"), equal, lex(), lex()}
	case 13:
		return join([]string{pick(g, "zrangebyscore", "zrevrangebyscore"), key, bound(), bound()}, g.options([]string{"withscores"}, limit, []string{"foo"}))
	case 14:
		return join([]string{pick(g, "zrangebylex", "zrevrangebylex"), equal, lex(), lex()}, g.options([]string{"withscores"}, limit, limit))
	case 15:
		if g.IntN(2) == 0 {
			return join([]string{"zrange", equal, lex(), lex(), "bylex"}, g.options(limit, []string{"rev"}))
		}
		return join([]string{"zrange", key, pick(g, bound(), g.index()), pick(g, bound(), g.index())},
			g.options([]string{"withscores"}, limit, []string{"rev"}, []string{"byscore"}, []string{"foo"}))
	case 16:
		return join([]string{"zrangestore", g.typedKey("z"), key, g.index(), g.index()}, g.options(limit, []string{"rev"}, []string{"byscore"}, []string{"withscores"}))
	case 17:
		return append([]string{pick(g, "zunion", "zinter", "zdiff")}, sources()...)
	case 18:
		return append([]string{pick(g, "zunionstore", "zinterstore", "zdiffstore"), key}, sources()...)
	case 19:
		return join([]string{"zintercard", pick(g, "1", "2", "2", "0", "x", "9"), key, g.typedKey("z")}, g.options([]string{"limit", g.count()}, []string{"foo"}))
	case 20:
		return append([]string{"zscan", key, pick(g, "0", "0", "x")}, g.scanOptions()...)
	case 21:
		return join([]string{"zrandmember", key}, g.options([]string{g.count()}, []string{"withscores"}))
	case 22:
		return pick(g, []string{"object", "encoding", key}, []string{"zcard", key})
	}
	return append([]string{pick(g, "zrange", "zrevrange"), key, g.index(), pick(g, g.index(), "-1")}, g.options([]string{"withscores"})...)
}
