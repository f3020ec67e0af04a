//go:build e2e

package migration

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
)

const (
	cacheKeys  = 50_000
	cacheRoom  = cacheKeys / 10
	valueBytes = 1000
	lruPolicy  = "--maxmemory-policy allkeys-lru"
)

func cacheKey(n uint64) string { return fmt.Sprintf("key:%06d", n) }

// readThrough reads keys, stores those that are missing, and returns the number of hits.
func readThrough(b *testing.B, c *redis.Client, keys ...string) (hits int) {
	values, err := c.MGet(b.Context(), keys...).Result()
	cluster.Must(b, err)
	p := c.Pipeline()
	for i, v := range values {
		if v == nil {
			p.Set(b.Context(), keys[i], strings.Repeat("v", valueBytes), 0)
		} else {
			hits++
		}
	}
	_, err = p.Exec(b.Context())
	cluster.Must(b, err)
	return hits
}

// BenchmarkCacheHitRate sends the same zipfian reads to Redis and repld, whose limits are what a
// tenth of the keys take in each. They alternate, because Redis measures recency in seconds.
func BenchmarkCacheHitRate(b *testing.B) {
	const batch, warmUp, measured = 50, 1000, 4000
	_, theirs := newSite(b).start("redis-server", lruPolicy)
	for n := range uint64(cacheRoom) {
		readThrough(b, theirs, cacheKey(n))
	}
	used := theirs.InfoMap(b.Context(), "memory").Item("Memory", "used_memory")
	runCommands(theirs, "FLUSHALL\nCONFIG SET maxmemory "+used)
	s := newSite(b)
	limit := cacheRoom * (1 + len(cacheKey(0)) + valueBytes)
	_, ours := s.start(s.repld, fmt.Sprint(lruPolicy, " --maxmemory ", limit))

	zipf := rand.NewZipf(rand.New(rand.NewPCG(1, 2)), 1.01, 1, cacheKeys-1)
	sums := map[string]float64{}
	for i := range warmUp + measured {
		if i == warmUp {
			clear(sums)
		}
		var keys []string
		for range batch {
			keys = append(keys, cacheKey(zipf.Uint64()))
		}
		for name, c := range map[string]*redis.Client{"redis": theirs, "repld": ours} {
			sums[name+"-hit-rate"] += float64(readThrough(b, c, keys...)) / batch
			sums[name+"-keys"] += float64(c.DBSize(b.Context()).Val())
		}
	}
	for unit, sum := range sums {
		b.ReportMetric(sum/measured, unit)
	}
}

// BenchmarkCacheGet reports the median rate of cached GETs under allkeys-lru, over that without a
// limit.
func BenchmarkCacheGet(b *testing.B) {
	const rounds = 9
	rate := func(s *site, load string) float64 {
		out, err := s.command("redis-benchmark", "--csv -r 20000 -d 100 -P 16 "+load).Output()
		cluster.Must(b, err)
		_, row, _ := strings.Cut(string(out), "\n")
		rate, err := strconv.ParseFloat(strings.Trim(strings.Split(row, ",")[1], `"`), 64)
		cluster.Must(b, err)
		return rate
	}
	plain, cache := newSite(b), newSite(b)
	for s, args := range map[*site]string{plain: "", cache: lruPolicy + " --maxmemory 1gb"} {
		s.start(s.repld, args)
		rate(s, "-t set -n 100000")
	}
	var ratios []float64
	for range rounds {
		const load = "-t get -n 500000"
		ratios = append(ratios, rate(cache, load)/rate(plain, load))
	}
	slices.Sort(ratios)
	b.ReportMetric(ratios[rounds/2], "lru/plain")
}
