package recovery

import (
	"cmp"
	"slices"
	"time"

	"repld/internal/operate/admin"
)

const (
	// BurstPause is the longest pause between the matches of one mistake.
	BurstPause = 5 * time.Second
	// maxBurstLength is the time after which matches may be routine writes of an application.
	maxBurstLength = time.Minute
	maxBursts      = 20
)

// Bursts groups the matches of a search by time. It keeps the first, the last and the largest.
type Bursts []admin.Burst

// Add adds matches that begin no earlier than the others.
func (all *Bursts) Add(b admin.Burst) {
	list := *all
	if n := len(list); n > 0 && b.First.Sub(list[n-1].Last) <= BurstPause {
		last := &list[n-1]
		last.Records += b.Records
		last.Effects += b.Effects
		last.Flushes += b.Flushes
		if b.Last.After(last.Last) {
			last.Last = b.Last
		}
		return
	}
	if len(list) == maxBursts {
		smallest := 1
		for i := 2; i < len(list); i++ {
			if a, b := list[i], list[smallest]; cmp.Or(cmp.Compare(a.Flushes, b.Flushes), cmp.Compare(a.Effects, b.Effects)) < 0 {
				smallest = i
			}
		}
		list = slices.Delete(list, smallest, smallest+1)
	}
	*all = append(list, b)
}

// AreFarApart reports whether the first match may not belong to the same mistake as the others.
func (all Bursts) AreFarApart() bool {
	return len(all) > 1 || (len(all) == 1 && all[0].Last.Sub(all[0].First) > maxBurstLength)
}
