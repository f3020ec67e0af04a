//go:build e2e

package swarm

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
)

// Large collections of release c37610b answer as in Redis during and after their conversion, and
// across a kill.
func TestRanksAcrossConversion(t *testing.T) {
	const size = 20_000
	a := unpackGolden(t, "ranks")
	reference, r := startRedis(t), rand.New(rand.NewPCG(1, 1))
	var s *server
	compare := func(steps ...step) {
		t.Helper()
		want := reference.run(steps...)
		for i, got := range s.run(steps...) {
			if text(got) != text(want[i]) {
				t.Fatalf("%.200s answers %.200s, want %.200s", steps[i], text(got), text(want[i]))
			}
		}
	}
	// In a line, # is a random number and @ is a slightly larger one.
	lines := []string{"ZADD z # @", "ZINCRBY z # @", "ZREM z #", "ZREMRANGEBYRANK z # @", "ZPOPMIN z 70", "ZRANK z #",
		"ZREVRANK z #", "ZCOUNT z 5000 (#", "ZCOUNT z # @", "ZRANGE z # @", "ZREVRANGEBYSCORE z # -inf LIMIT 900 3",
		"ZRANGEBYSCORE z 70 +inf LIMIT # 3", "LREM l 1 #", "LINSERT l BEFORE # @", "LSET l # v", "LPUSH l #", "RPOP l 70",
		"LTRIM l 9 -9", "LINDEX l #", "LRANGE l # @"}
	exercise := func(n int) {
		t.Helper()
		var steps []step
		for range n {
			at := r.IntN(size)
			line := strings.NewReplacer("#", strconv.Itoa(at), "@", strconv.Itoa(at+r.IntN(150))).Replace(pick(r, lines...))
			steps = append(steps, step{1, [][]string{strings.Fields(line)}})
		}
		compare(steps...)
	}
	finalize := func() (result admin.FinalizeResult) {
		check(t, json.Unmarshal([]byte(mustReplctl(t, "upgrade", "finalize", "-o", "json", "--socket", a.adminSocket())), &result))
		return result
	}

	zadd, rpush := []string{"ZADD", "z"}, []string{"RPUSH", "l"}
	for i := range size {
		zadd, rpush = append(zadd, strconv.Itoa(i*7919%15000), strconv.Itoa(i)), append(rpush, strconv.Itoa(i))
	}
	reference.run(step{1, [][]string{zadd, rpush, {"LREM", "l", "1", "9000"}}})
	s = a.restart()
	exercise(200)
	if len(finalize().Converting) == 0 {
		t.Log("the conversion was complete before the kill")
	}
	s = a.restart()
	exercise(200)
	cluster.Until(t, patience, func() error {
		if left := finalize().Converting; len(left) > 0 {
			return fmt.Errorf("still converting: %v", left)
		}
		return nil
	})
	exercise(500)
	mustReplctl(t, "verify", "--socket", a.adminSocket())
}
