//go:build e2e

package swarm

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// step is a command, or a transaction of several, in a database.
type step struct {
	db       int
	commands [][]string
}

func (s step) String() string {
	var lines []string
	for _, c := range s.commands {
		lines = append(lines, fmt.Sprintf("%.24q", c))
	}
	return fmt.Sprintf("db %d: %s", s.db, strings.Join(lines, "; "))
}

// family is a set of command templates. A word that begins with $ is drawn by workload.expand. The
// first template fills a key.
type family struct {
	name      string
	templates []string
}

var families = []family{
	{"list", []string{"RPUSH $key $many", "LPUSH $key $new", "RPUSH $key $word", "LPOP $key $count", "RPOP $key $count",
		"LINSERT $key $side $word $new", "LREM $key $index $word", "LSET $key $index $word", "LTRIM $key $index $index",
		"LMOVE $key $key $end $end", "LINDEX $key $index", "LRANGE $key $index $index", "LPOS $key $word COUNT 0"}},
	{"insert", []string{"RPUSH $key $many", "LINSERT $key $side e3 $letter", "LINSERT $key $side $previous $letter",
		"LREM $key 0 $older", "LINDEX $key $index"}},
	{"zset", []string{"ZADD $key $scored", "ZADD $key $score $word", "ZADD $key GT CH $score $new", "ZINCRBY $key $score $word",
		"ZREM $key $many", "ZREMRANGEBYSCORE $key $bound $bound", "ZREMRANGEBYRANK $key $index $index",
		"ZPOPMIN $key $count", "ZPOPMAX $key $count", "ZRANK $key $word", "ZREVRANK $key $word", "ZRANGE $key $index $index REV",
		"ZUNIONSTORE $key 2 $key $key AGGREGATE MAX", "ZRANGESTORE $key $key $bound $bound BYSCORE"}},
	{"bounds", []string{"ZADD $key $scored", "ZREMRANGEBYSCORE $key $bound $bound", "ZCOUNT $key $bound $bound",
		"ZREVRANGEBYSCORE $key $bound $bound WITHSCORES LIMIT $count 5"}},
	{"hash", []string{"HSET $key $pairs", "HSET $key $word $new", "HSETNX $key $new $word", "HDEL $key $word", "HDEL $key $many",
		"HINCRBY $key n $index", "HMGET $key $word $word"}},
	{"set", []string{"SADD $key $many", "SADD $key $new", "SREM $key $word", "SREM $key $many", "SMOVE $key $key $word",
		"SUNIONSTORE $key $key $key", "SDIFFSTORE $key $key $key", "SINTERSTORE $key $key $key", "SISMEMBER $key $word"}},
	{"string", []string{"SET $key $long", "SET $key $word KEEPTTL", "APPEND $key $word", "SETRANGE $key $offset $word",
		"GETRANGE $key 65530 65540", "SETBIT $key $offset 1", "STRLEN $key", "MSET $key $long $key $new"}},
	{"chunks", []string{"SETRANGE $key $edge $block", "APPEND $key $block", "APPEND $key $word", "SETRANGE $key $edge $word",
		"SETBIT $key $bit 1", "SETBIT $key $bit 0", "GETRANGE $key $edge $edge", "GETBIT $key $bit"}},
	{"bits", []string{"SETRANGE $key $edge $block", "BITFIELD $key INCRBY i64 $bit $index GET u13 $bit SET i9 $bit -1",
		"BITFIELD_RO $key GET i64 $bit", "BITCOUNT $key $bit $bit BIT", "BITPOS $key 1 $bit -1 BIT", "BITPOS $key 0 $edge",
		"BITOP NOT $key $key", "SETBIT $key $bit 1"}},
	{"stream", []string{"XADD $key $id f $word", "XADD $key MAXLEN $count $id f $new", "XDEL $key $oldid", "XTRIM $key MINID $oldid",
		"XGROUP CREATE $key g 0 MKSTREAM", "XREADGROUP GROUP g $word COUNT 2 STREAMS $key >", "XACK $key g $oldid",
		"XREVRANGE $key + $oldid COUNT 3"}},
	// Redis defines ranges of names only for equal scores, so this family is never mixed with
	// another.
	{"lex", []string{"ZADD $key $zeros", "ZADD $key 0 $word", "ZREMRANGEBYLEX $key $name $name", "ZLEXCOUNT $key $name $name",
		"ZREVRANGEBYLEX $key $name $name LIMIT $count 5", "ZPOPMAX $key $count"}},
}

var (
	keyTemplates = []string{"RENAME $key $key", "RENAMENX $key $key", "COPY $key $key DB $db REPLACE", "MOVE $key $db",
		"DEL $key", "PEXPIREAT $key $time", "PERSIST $key", "SET $key $new", "FUNCTION LOAD REPLACE $library"}
	databaseTemplates = []string{"FLUSHDB", "FLUSHALL", "SWAPDB 0 1"}
)

// databases is how many databases workloads use.
const databases = 2

// workload draws steps from the few templates and arguments that its seed has picked.
type workload struct {
	*rand.Rand
	name      string // the prefix of its keys; it names the families
	fill      string
	templates []string
	rare      []string // templates that move or remove whole keys
	rarity    int
	pools     map[string][]string
	members   map[string]string // see member
	size      int               // of a fill
	serial    int
	longs     int // long strings that may still be drawn
}

// newWorkload makes a workload that may also use the extra templates.
func newWorkload(r *rand.Rand, id int, extra []string) *workload {
	return newWorkloadOf(pick(r, families...), r, id, extra)
}

func newWorkloadOf(f family, r *rand.Rand, id int, extra []string) *workload {
	w := &workload{Rand: r, name: f.name, fill: f.templates[0], templates: some(r, 3+r.IntN(3), f.templates[1:]...),
		rare: some(r, r.IntN(5), slices.Concat(keyTemplates, extra)...), rarity: pick(r, 2, 6, 30),
		size: pick(r, 4, 12, 70, 129, 140, 300), longs: 2}
	if other := pick(r, families...); r.IntN(5) == 0 && f.name != "lex" && other.name != "lex" {
		w.name += "_" + other.name
		w.templates = append(w.templates, other.templates[0], pick(r, other.templates...))
	}
	w.name += strconv.Itoa(id)
	w.pools = map[string][]string{
		"$key":    {w.name + ":a", w.name + ":a", w.name + ":b"},
		"$word":   append(some(r, 2, "e0", "e3", "e128", "", "7", "\xff\x00", strings.Repeat("w", 40), strings.Repeat("w", 1100)), "e1"),
		"$index":  some(r, 4, "0", "1", "2", "8", "127", "1000", "-1", "-2", "-9", "-128"),
		"$count":  some(r, 2, "0", "1", "2", "8", "61", "125"),
		"$score":  some(r, 4, "-inf", "+inf", "0", "-0", "1", "-2.5", "100"),
		"$name":   some(r, 4, "-", "+", "[e1", "(e1", "(e2", "[e99", "[", "(w"),
		"$side":   some(r, 1+r.IntN(2), "BEFORE", "AFTER"),
		"$end":    some(r, 1+r.IntN(2), "LEFT", "RIGHT"),
		"$offset": {"0", "65535", "65536"},
		"$edge":   some(r, 4, "0", "8191", "8192", "16383", "16384", "24570", "40959", "70000"),
		"$bit":    some(r, 4, "3", "65535", "65536", "131041", "131072", "196605", "600001"),
		"$time":   {"1", "4102444800000", "4102444800001", "4102444800002"},
		"$db":     {"0", "1"},
	}
	if r.IntN(3) == 0 {
		w.pools["$key"] = w.pools["$key"][:1]
	}
	return w
}

// newLongMemberWorkload is like newWorkload, for a type with members or fields. Many of them are
// long, and begin like others that are just short enough to be part of a row's name.
func newLongMemberWorkload(r *rand.Rand, id int, extra []string) *workload {
	name := [...]string{"zset", "hash", "set", "lex"}[id%4]
	at := slices.IndexFunc(families, func(f family) bool { return f.name == name })
	w := newWorkloadOf(families[at], r, id, extra)
	w.size = min(w.size, 12)
	w.members = map[string]string{}
	for i, n := range []int{70_000, 65_535, 65_536, 70_000, 600, 511, 90_000, 1100} {
		w.members[fmt.Sprint("e", i)] = fmt.Sprint(strings.Repeat("w", n), 7-i)
	}
	return w
}

// member replaces the name of a member, also in a bound.
func (w *workload) member(word string) string {
	name := strings.TrimLeft(word, "[(")
	return word[:len(word)-len(name)] + cmp.Or(w.members[name], name)
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func some(r *rand.Rand, n int, from ...string) (picked []string) {
	for _, i := range r.Perm(len(from))[:min(n, len(from))] {
		picked = append(picked, from[i])
	}
	return picked
}

// begin is the step that fills a key.
func (w *workload) begin() step { return step{commands: [][]string{w.command(w.fill)}} }

// steps draws n steps.
func (w *workload) steps(n int) (steps []step) {
	if strings.Contains(w.name, "string") { // comparing long strings is slow
		n = min(n, 12)
	}
	for range n {
		s := step{db: pick(w.Rand, 0, 0, 0, 0, 0, 1)}
		for range pick(w.Rand, 1, 1, 1, 1, 2, 4) {
			s.commands = append(s.commands, w.command(w.template()))
		}
		repeats := 1
		if len(s.commands) == 1 && s.commands[0][0] == "LINSERT" {
			if repeats = pick(w.Rand, 1, 1, 10); w.IntN(300) == 0 {
				repeats = 450 // until no position is left between two elements
			}
		}
		steps = append(steps, slices.Repeat([]step{s}, repeats)...)
	}
	return steps
}

func (w *workload) template() string {
	switch {
	case len(w.rare) > 0 && w.IntN(w.rarity) == 0:
		return pick(w.Rand, w.rare...)
	case w.IntN(15) == 0:
		return w.fill
	}
	return pick(w.Rand, w.templates...)
}

func (w *workload) command(template string) (args []string) {
	for word := range strings.FieldsSeq(template) {
		switch word {
		case "$many", "$pairs", "$scored", "$zeros":
			each := map[string]string{"$many": "@", "$pairs": "@ $new", "$scored": "$score @", "$zeros": "0 @"}[word]
			for i := pick(w.Rand, 0, 0, 3); i < w.size; i++ {
				args = append(args, w.command(strings.Replace(each, "@", "e"+strconv.Itoa(i), 1))...)
			}
		default:
			args = append(args, w.member(w.expand(word)))
		}
	}
	return args
}

func (w *workload) expand(word string) string {
	switch word {
	case "$new":
		w.serial++
		return fmt.Sprint("n", w.serial)
	case "$letter": // three values in turn, so that an insertion can refer to the two before it
		w.serial++
		return "xyz"[w.serial%3:][:1]
	case "$previous":
		return "xyz"[w.serial%3:][:1]
	case "$older":
		return "xyz"[(w.serial+2)%3:][:1]
	case "$id":
		w.serial++
		return fmt.Sprint(w.serial, "-1")
	case "$oldid":
		return fmt.Sprint(max(w.serial-w.IntN(10), 1), "-1")
	case "$bound":
		return pick(w.Rand, "", "(") + w.expand("$score")
	case "$long":
		if w.longs--; w.longs < 0 {
			return w.expand("$new")
		}
		n := 1<<20 + pick(w.Rand, -400_000, -1, 0, 1, 70_000)
		return strings.Repeat(fmt.Sprintf("%7s", w.expand("$new")), n/7+1)[:n]
	case "$block":
		return strings.Repeat(w.expand("$new"), pick(w.Rand, 1, 100, 4096))
	case "$library":
		return fmt.Sprintf("#!lua name=%s\nredis.register_function('%[1]s', function() return '%s' end)", w.name, w.expand("$new"))
	}
	if pool := w.pools[word]; pool != nil {
		return pick(w.Rand, pool...)
	}
	return word
}
