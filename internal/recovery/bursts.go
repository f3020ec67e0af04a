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
		if b.Peak > last.Peak {
			last.Peak, last.PeakTime = b.Peak, b.PeakTime
		}
		if b.Last.After(last.Last) {
			last.Last = b.Last
		}
		return
	}
	if len(list) == maxBursts {
		smallest := 1
		for i := 2; i < len(list); i++ {
			if compareSizes(list[i], list[smallest]) < 0 {
				smallest = i
			}
		}
		list = slices.Delete(list, smallest, smallest+1)
	}
	*all = append(list, b)
}

// compareSizes counts a flush as more than any keys, because it does not name its own.
func compareSizes(a, b admin.Burst) int {
	if a.Flushes+b.Flushes > 0 {
		return cmp.Compare(min(a.Flushes, 1), min(b.Flushes, 1))
	}
	return cmp.Compare(a.Effects, b.Effects)
}

func isRoutine(b admin.Burst) bool { return b.Last.Sub(b.First) > maxBurstLength }

// AreFarApart reports whether the first match may not belong to the same mistake as the others.
func (all Bursts) AreFarApart() bool { return len(all) > 1 || slices.ContainsFunc(all, isRoutine) }

// Largest returns the burst that is most likely a mistake. There is none if another is as large, or
// if it is so long that the mistake may begin anywhere in it.
func (all Bursts) Largest() (largest admin.Burst, ok bool) {
	for i, b := range all {
		if order := compareSizes(b, largest); i == 0 || order > 0 {
			largest, ok = b, true
		} else if order == 0 {
			ok = false
		}
	}
	return largest, ok && !isRoutine(largest)
}
