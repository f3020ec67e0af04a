package main

import (
	"encoding/hex"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
)

// commandRow is a row of bench -commands. Its request is a [requestTemplate].
type commandRow struct {
	family, name string
	request      requestTemplate
}

// ownFamily has the commands that only repld knows.
const ownFamily = "repld"

// commandData creates what the rows read. Each request is sent so many times, or -keys times for 0.
var commandData = []struct {
	times   int
	request requestTemplate
}{
	{0, "SET string:<i> <100B>; HSET hash f<i> <100B>; SADD set m<i>; ZADD board <1000000> m<i>"},
	{0, "RPUSH queue <100B>; ZADD jobs <i> old<i>; XADD log * data <100B>"},
	{0, "GEOADD places 8.<10><10><100> 47.<10><10><100> p<i>"},
	{100, "HSET session:<i> 10*f<j>,<20B>; HSET hash:<i> 100*f<j>,<40B>; RPUSH list:<i> 100*<40B>"},
	{100, "SADD set:<i> 100*member-number-<j>; ZADD board:<i> 100*<1000>,member-number-<j>"},
	{10, "SET text:<i> <50000B>; PFADD visitors:<i> 5000*<16B>"},
	{1000, "SETBIT bitmap <1000000> 1"},
	{1, "XGROUP CREATE log workers 0"},
}

// commandWarmUp fills the caches after a restart. It is sent -keys times.
const commandWarmUp = "GET string:<i>; HGET hash f<i>; SISMEMBER set m<i>; ZSCORE board m<i>"

var commandRows = []commandRow{
	{"connection", "PING", "PING"},
	{"server", "TIME", "TIME"},
	{"string", "GET", "GET string:<key>"},
	{"string", "MGET of 20", "MGET 20*string:<key>"},
	{"string", "GET of 50 kB", "GET text:<10>"},
	{"string", "SET", "SET string:<key> <100B>"},
	{"string", "INCR", "INCR counter:<1000>"},
	{"string", "APPEND", "APPEND note:<1000> <20B>"},
	{"generic", "EXISTS", "EXISTS string:<key>"},
	{"generic", "SCAN of 100", "SCAN 0 COUNT 100"},
	{"generic", "EXPIRE", "EXPIRE string:<key> 86400"},
	{"generic", "SET, DEL", "SET lock:<i> <20B>; DEL lock:<i>"},
	{"transactions", "MULTI with 2 GET", "MULTI; GET string:<key>; GET string:<key>; EXEC"},
	{"transactions", "MULTI with 2 INCR", "MULTI; INCR counter:<1000>; INCR counter:<1000>; EXEC"},
	{"hash", "HGETALL of 10", "HGETALL session:<100>"},
	{"hash", "HGETALL of 100", "HGETALL hash:<100>"},
	{"hash", "HGET, large", "HGET hash f<key>"},
	{"hash", "HSET, small", "HSET session:<100> f<10> <20B>"},
	{"hash", "HSET, large", "HSET hash f<key> <100B>"},
	{"list", "LRANGE of 100", "LRANGE list:<100> 0 -1"},
	{"list", "LINDEX, large", "LINDEX queue <key>"},
	{"list", "RPUSH, LPOP", "RPUSH queue <100B>; LPOP queue"},
	{"set", "SMEMBERS of 100", "SMEMBERS set:<100>"},
	{"set", "SISMEMBER, large", "SISMEMBER set m<key>"},
	{"set", "SINTER of 100", "SINTER set:<100> set:<100>"},
	{"set", "SADD, SREM", "SADD set new<i>; SREM set new<i>"},
	{"sorted-set", "ZRANGE of 100", "ZRANGE board:<100> 0 -1 WITHSCORES"},
	{"sorted-set", "ZRANGEBYSCORE of 10", "ZRANGEBYSCORE board <900000> +inf LIMIT 0 10"},
	{"sorted-set", "ZSCORE, large", "ZSCORE board m<key>"},
	{"sorted-set", "ZRANK below 500", "ZRANK jobs old<500>"}, // Kvrocks counts from the start
	{"sorted-set", "ZADD, large", "ZADD board <1000000> m<key>"},
	{"sorted-set", "ZADD, ZPOPMIN", "ZADD jobs 1000000<i> new<i>; ZPOPMIN jobs"},
	{"stream", "XREVRANGE of 100", "XREVRANGE log + - COUNT 100"},
	{"stream", "XREADGROUP of 5", "XREADGROUP GROUP workers w<4> COUNT 5 STREAMS log >"},
	{"stream", "XADD", "XADD log * data <100B>"},
	{"bitmap", "BITCOUNT of 125 kB", "BITCOUNT bitmap"},
	{"bitmap", "GETBIT", "GETBIT bitmap <1000000>"},
	{"bitmap", "SETBIT", "SETBIT bitmap <1000000> 1"},
	{"hyperloglog", "PFCOUNT", "PFCOUNT visitors:<10>"},
	{"hyperloglog", "PFADD", "PFADD visitors:<10> <16B>"},
	{"geo", "GEOSEARCH", "GEOSEARCH places FROMMEMBER p<key> BYRADIUS 1 km ASC"},
	{"geo", "GEOADD", "GEOADD places 8.<10><10><100> 47.<10><10><100> p<key>"},
	{"scripting", "EVAL with INCR", "EVAL return(redis.call('INCR',KEYS[1])) 1 counter:<1000>"},
	{"scripting", "EVAL with cjson", `EVAL return(cjson.encode(cjson.decode(ARGV[1]))) 0 ` +
		`{"id":<i>,"queue":"mail","args":["<20B>",<1000>],"options":{"retries":3,"urgent":true}}`},
	{"pubsub", "PUBLISH, no subscriber", "PUBLISH news <100B>"},
	{ownFamily, "REPLD.ONCE with INCR", "REPLD.ONCE id<i> 60000 INCR counter:<1000>"},
}

// requestTemplate is commands separated by semicolons, whose arguments are separated by spaces:
//
//	<i>     the number of the request
//	<key>   a random number below -keys
//	<50>    a random number below 50
//	<50B>   50 random hexadecimal digits
//	3*a,b   the arguments a and b, three times; <j> counts the repetitions
type requestTemplate string

var placeholder = regexp.MustCompile(`<(i|j|key|\d+B?)>`)

// expand returns the commands of request i.
func (t requestTemplate) expand(rng *rand.Rand, i, keys int) (commands [][]string) {
	for command := range strings.SplitSeq(string(t), ";") {
		var args []string
		for word := range strings.FieldsSeq(command) {
			times, words := splitRepetition(word)
			for j := range times {
				fill := func(name string) string { return placeholderValue(name, rng, i, j, keys) }
				for _, w := range words {
					args = append(args, placeholder.ReplaceAllStringFunc(w, fill))
				}
			}
		}
		commands = append(commands, args)
	}
	return commands
}

func splitRepetition(word string) (times int, words []string) {
	count, rest, found := strings.Cut(word, "*")
	if times, err := strconv.Atoi(count); found && err == nil {
		return times, strings.Split(rest, ",")
	}
	return 1, []string{word}
}

func placeholderValue(name string, rng *rand.Rand, i, j, keys int) string {
	switch name {
	case "<i>":
		return strconv.Itoa(i)
	case "<j>":
		return strconv.Itoa(j)
	case "<key>":
		return strconv.Itoa(rng.IntN(keys))
	}
	n, _ := strconv.Atoi(strings.Trim(name, "<B>")) // the pattern admits only digits
	if !strings.HasSuffix(name, "B>") {
		return strconv.Itoa(rng.IntN(n))
	}
	b := make([]byte, n/2)
	for k := range b {
		b[k] = byte(rng.Uint32())
	}
	return hex.EncodeToString(b)
}
