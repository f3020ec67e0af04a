package clocks

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"repld/internal/group/alarms"
)

// MaxSkew returns the largest offset of a peer's clock and a message that names the clocks that
// differ. The message is empty if all agree.
func (c *SkewMonitor) MaxSkew(self string) (largest time.Duration, text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readLocked()
	limit := skewThreshold
	if c.mu.differ {
		limit /= 2 // hysteresis, so that a skew near the threshold does not flap
	}
	var off []string
	for peer, d := range c.offsetsLocked {
		if d.Abs() > largest.Abs() {
			largest = d
		}
		if d.Abs() > limit {
			off = append(off, peer)
		}
	}
	c.mu.differ = len(off) > 0
	if len(off) == 0 {
		return largest, ""
	}
	slices.Sort(off)
	describe := func(d time.Duration) string {
		if d > 0 {
			return fmt.Sprintf("%s ahead of", d.Round(time.Second))
		}
		return fmt.Sprintf("%s behind", -d.Round(time.Second))
	}
	which := ""
	ahead := maps.Collect(c.offsetsLocked)
	if majority, found := majorityOffset(slices.Collect(maps.Values(ahead)), len(c.peers())+1); found {
		which = fmt.Sprintf("the clock of %s is %s those of the other nodes", self, describe(-majority))
	} else {
		for i, peer := range off {
			off[i] = fmt.Sprintf("the clock of %s is %s that of %s", peer, describe(ahead[peer]), self)
		}
		which = strings.Join(off, ", ")
	}
	return largest, which + ": synchronize the clocks, because key expiry and the delay of lagged standbys depend on them"
}

const alarmClocks = "clocks-differ"

// UpdateAlarm raises or clears the clock skew alarm.
func (c *SkewMonitor) UpdateAlarm(to *alarms.Registry, self string) {
	if _, text := c.MaxSkew(self); text != "" {
		to.Raise(alarmClocks, text)
	} else {
		to.Clear(alarmClocks)
	}
}
