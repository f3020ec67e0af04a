package eviction

import (
	"testing"

	"repld/internal/kv"
)

func allLimits() []Limit {
	limits := []Limit{{}}
	for _, policy := range []kv.EvictionPolicy{"", kv.NoEviction, kv.VolatileLRU, kv.AllKeysLRU} {
		for _, keys := range [][]string{nil, {"a*"}, {"b*"}, {"a*", "b*"}} {
			for _, databases := range [][]int{nil, {0}, {1}} {
				for _, bytes := range []int64{1, 2} {
					l := Limit{Bytes: bytes, Keys: keys, Databases: databases, Policy: policy}
					limits = append(limits, l)
				}
			}
		}
	}
	return limits
}

// victims has a bit for each kind of key and size of the data at which l evicts it.
func victims(l Limit) (set uint64) {
	selects := filter(l)
	for _, used := range []int64{1, 2} {
		for _, hasTTL := range []bool{false, true} {
			for i := range 9 {
				set <<= 1
				key := []byte{"abc"[i%3]}
				if used >= l.Bytes && selects(i/3, key) && (hasTTL || l.Policy == kv.AllKeysLRU) {
					set |= 1
				}
			}
		}
	}
	return set
}

func TestEveryPairOfLimits(t *testing.T) {
	limits := allLimits()
	for _, stored := range limits {
		for _, own := range limits {
			protects := victims(stored)&^victims(own) != 0
			want := !protects || (stored.Policy == "" && own.Policy == "")
			got := decide(facts{stored: stored, configured: own, compared: true})
			if (got == proceed) != want {
				t.Fatalf("stored %+v, configured %+v: verdict %d", stored, own, got)
			}
			if relaxes(own, stored) && victims(own)&^victims(stored) != 0 {
				t.Fatalf("an unchanged reload replaces %+v with %+v", stored, own)
			}
		}
	}
}

func TestEvictionAwaitsOtherWork(t *testing.T) {
	limit := Limit{Bytes: 1, Policy: kv.AllKeysLRU}
	for name, x := range map[string]struct {
		facts facts
		want  verdict
	}{
		"steady expiry":  {facts{configured: limit, expiryLag: maxExpiryLag}, proceed},
		"late expiry":    {facts{configured: limit, expiryLag: maxExpiryLag + 1}, wait},
		"removed ranges": {facts{configured: limit, inheritedRanges: true}, wait},
		"import":         {facts{configured: limit, suspended: true}, withhold},
		"new limit":      {facts{configured: Limit{Bytes: 2, Policy: kv.AllKeysLRU}}, wait},
	} {
		x.facts.stored = limit
		if got := decide(x.facts); got != x.want {
			t.Errorf("%s: verdict %d, want %d", name, got, x.want)
		}
	}
}
