package zset

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"repld/internal/redis/commands/list"
	"repld/internal/redis/commands/set"
	"repld/test/support/commandtest"
)

// BenchmarkRanks runs the commands that find an element by rank, at two sizes and without a
// network. # is a random rank, and + is that rank plus 9.
func BenchmarkRanks(b *testing.B) {
	for _, size := range []int{1000, 1_000_000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			h := commandtest.New(b, Commands(), list.Commands(), set.Commands())
			for from := 0; from < size; from += 1000 {
				zadd, rpush, sadd := []string{"ZADD", "z"}, []string{"RPUSH", "l"}, []string{"SADD", "s"}
				for i := from; i < from+1000; i++ {
					e := strconv.Itoa(i)
					zadd, rpush, sadd = append(zadd, e, e), append(rpush, e), append(sadd, e)
				}
				h.Do(zadd...)
				h.Do(rpush...)
				h.Do(sadd...)
			}
			h.Do("LREM", "l", "1", "50")
			h.Compact()
			for _, line := range []string{"ZSCORE z #", "ZRANK z #", "ZREVRANK z #", "ZCOUNT z 100 #", "ZRANGE z # +", "LINDEX l #", "SRANDMEMBER s"} {
				b.Run(strings.Fields(line)[0], func(b *testing.B) {
					for b.Loop() {
						args, rank := strings.Fields(line), rand.IntN(size-10)
						for i, arg := range args {
							if at := strings.Index("#+", arg); at >= 0 {
								args[i] = strconv.Itoa(rank + 9*at)
							}
						}
						if reply := h.Do(args...); reply[0] == '-' {
							b.Fatal(reply)
						}
					}
				})
			}
		})
	}
}
