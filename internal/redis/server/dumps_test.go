//go:build integration

package server

import (
	"bufio"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"repld/test/support/difftest"
)

// dumpFixtures returns commands that create keys in all Redis encodings, and for each key the
// commands that read its full contents.
func dumpFixtures() (makes [][]string, shows map[string][]string) {
	long := strings.Repeat("long text ", 200)
	add := func(args ...string) { makes = append(makes, args) }
	add("SET", "text", "a\x00b")
	add("SET", "number", "-12345")
	add("SET", "large", "123456789012")
	add("SET", "packed", long)
	add("SETBIT", "bits", "4000", "1")
	add("RPUSH", "list", "a", "1", "-300", long, "70000", "-9000000000", "")
	add("SADD", "integers", "1", "-2", "70000", "9000000000")
	add("SADD", "set", "a", "b", "12")
	add("HSET", "hash", "f", "v", "n", "17", long, long)
	add("ZADD", "zset", "1.5", "a", "-inf", "b", "3", "c", "inf", "d")
	for i := range 600 {
		n := strconv.Itoa(i)
		add("RPUSH", "longlist", n+long[:i%200])
		add("SADD", "longset", "m"+n)
		add("HSET", "longhash", "f"+n, n)
		add("ZADD", "longzset", n+".25", "m"+n)
		add("XADD", "stream", n+"-1", "n", n, "same", "x")
	}
	add("XADD", "stream", "1000-0", "other", long, "fields", "")
	add("XDEL", "stream", "5-1", "0-1")
	add("XGROUP", "CREATE", "stream", "g", "0")
	add("XGROUP", "CREATE", "stream", "idle", "$")
	add("XREADGROUP", "GROUP", "g", "ann", "COUNT", "3", "STREAMS", "stream", ">")
	add("XREADGROUP", "GROUP", "g", "bob", "COUNT", "2", "STREAMS", "stream", ">")
	add("XACK", "stream", "g", "2-1")
	add("XGROUP", "CREATE", "empty", "g", "0", "MKSTREAM")
	shows = map[string][]string{"text": {"GET"}, "number": {"GET"}, "large": {"GET"}, "packed": {"GET"}, "bits": {"GET"}, "list": {"LRANGE 0 -1"}, "longlist": {"LRANGE 0 -1"}, "integers": {"SMEMBERS"}, "set": {"SMEMBERS"},
		"longset": {"SMEMBERS"}, "hash": {"HGETALL"}, "longhash": {"HGETALL"}, "zset": {"ZRANGE 0 -1 WITHSCORES"}, "longzset": {"ZRANGE 0 -1 WITHSCORES"},
		"stream": {"XRANGE - +", "XPENDING g", "XPENDING g - + 10 ann", "XINFO-GROUPS"}, "empty": {"XLEN", "XINFO-GROUPS"}}
	return makes, shows
}

// keyContents returns the contents of a key in an order that does not depend on the server.
func keyContents(p *peer, key string, commands []string) string {
	var all []string
	for _, command := range commands {
		words := strings.Fields(command)
		if words[0] == "XINFO-GROUPS" {
			words = []string{"XINFO", "GROUPS"}
		}
		at := 1
		if words[0] == "XINFO" {
			at = 2
		}
		got := p.args(slices.Insert(words, at, key)...)
		switch words[0] {
		case "SMEMBERS", "HGETALL":
			parts := strings.Fields(strings.Trim(got, "[]"))
			slices.Sort(parts)
			got = strings.Join(parts, " ")
		case "XPENDING": // idle times differ
			if len(words) > 3 {
				got = fmt.Sprint(strings.Count(got, `"ann"`))
			}
		}
		all = append(all, got)
	}
	return strings.Join(all, "\n")
}

// TestDumpsLikeRedis: what DUMP returns here can be restored by Redis, and the other way round.
func TestDumpsLikeRedis(t *testing.T) {
	dialRedis := difftest.Redis(t)
	conn, err := dialRedis()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, path := startServer(t, Options{Backend: newFake(t), RedisVersion: difftest.RedisVersion})
	here, redis := dial(t, path), &peer{t, conn, bufio.NewReader(conn)}
	makes, shows := dumpFixtures()
	for _, args := range makes {
		if got, want := here.args(args...), redis.args(args...); got != want {
			t.Fatalf("%.100q: %.200s, redis %.200s", args, got, want)
		}
	}
	for key, commands := range shows {
		want := keyContents(redis, key, commands)
		for _, x := range []struct {
			what     string
			from, to *peer
		}{{"from redis", redis, here}, {"to redis", here, redis}, {"here", here, here}} {
			payload, err := strconv.Unquote(x.from.args("DUMP", key))
			if err != nil {
				t.Fatalf("%s %s: %v", key, x.what, err)
			}
			if got := x.to.args("RESTORE", "copy", "0", payload, "REPLACE"); got != "+OK" {
				t.Errorf("%s %s: %s", key, x.what, got)
				continue
			}
			if got := keyContents(x.to, "copy", commands); got != want {
				t.Errorf("%s %s:\n got  %.400s\n want %.400s", key, x.what, got, want)
			}
			if x.to == here { // a corrupt payload is rejected
				corrupt := payload[:len(payload)/2] + "\xee" + payload[len(payload)/2+1:]
				if got := here.args("RESTORE", "spoilt", "0", corrupt); got != "-ERR DUMP payload version or checksum are wrong" && corrupt != payload {
					t.Errorf("%s, damaged: %s", key, got)
				}
			}
		}
	}
	if got := here.args("RESTORE", "copy", "0", "x"); got != "-BUSYKEY Target key name already exists." {
		t.Error(got)
	}
}

// A dump from before Redis 7 does not record how many entries a consumer group has read. The count
// is derived from the group's position, as in newer Redis versions.
func TestRestoreOldStream(t *testing.T) {
	payload, err := hex.DecodeString("0f011000000000000000010000000000000000c32a3311330000001400030100010101816602000102200a05000181760204200a0001e0010a401740150101ff030300010167010000000900e92cc30d2fd7cd08")
	if err != nil {
		t.Fatal(err)
	}
	_, path := startServer(t, Options{Backend: newFake(t)})
	p := dial(t, path)
	if got := p.args("RESTORE", "x", "0", string(payload)); got != "+OK" {
		t.Fatal(got)
	}
	if got, want := p.do("XINFO GROUPS x"), `[["name" "g" "consumers" :0 "pending" :0 "last-delivered-id" "1-0" "entries-read" :1 "lag" :2]]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
