//go:build integration

package server

import (
	"runtime"
	"strings"
	"testing"
)

// A command that refers to one value many times either uses little memory or fails. No reply is
// truncated.
func TestRepeatedValuesAreBounded(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t), MaxOutputBytes: 4 << 20})
	p := dial(t, path)
	p.args("SET", "w:1", strings.Repeat("x", 256<<10))
	p.do("RPUSH list" + strings.Repeat(" 1", 2000)) // a copy for each element is 500 MiB
	p.pipeline("SADD set a", "HSET hash a 1", "ZADD zset 1 a")
	for line, want := range map[string]string{
		"SORT list BY w:* ALPHA LIMIT 0 1": `["1"]`,
		"SORT list BY w:*":                 "-ERR One or more scores",
		"SORT list GET w:*":                "-ERR the reply is longer",
		"SORT list GET w:* STORE out":      "-ERR this command would copy",
		"SRANDMEMBER set -17000000":        "-ERR value is out of range",
		"HRANDFIELD hash -17000000":        "-ERR value is out of range",
		"ZRANDMEMBER zset -17000000":       "-ERR value is out of range",
		"SDIFF set set set":                "[]",
		"SINTER set set set":               `["a"]`,
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got := p.do(line)
		runtime.ReadMemStats(&after)
		if mib := (after.TotalAlloc - before.TotalAlloc) >> 20; !strings.HasPrefix(got, want) || mib > 300 {
			t.Errorf("%s: %.80s after allocating %d MiB, want %s", line, got, mib, want)
		}
	}
}
