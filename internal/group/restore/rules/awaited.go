package rules

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"repld/internal/operate/admin"
	"repld/wal"
)

// AwaitedSetting is the name of the replicated setting that holds an [Awaited]. Release 0.9.0
// stores it like any other, but does not refuse writes.
const AwaitedSetting = "awaited-salvage"

// Awaited has the undone writes that must be salvaged or given up before clients may write again. A
// write before that would turn them into conflicts, and a counter would repeat its numbers.
type Awaited struct {
	// Cluster keeps a copy under another name from waiting for writes that it cannot salvage.
	Cluster string `json:"cluster"`
	// History is that of the last restore whose ranges were added. It stays after they are gone,
	// so that no later active adds them again.
	History string               `json:"history"`
	Ranges  []admin.AwaitedRange `json:"ranges,omitempty"` // the newest first
}

// DecodeAwaited reads the value of [AwaitedSetting], which is "" if there is none.
func DecodeAwaited(value string) (a Awaited, _ error) {
	if value == "" {
		return a, nil
	}
	if err := json.Unmarshal([]byte(value), &a); err != nil {
		return a, fmt.Errorf("setting %s: %w", AwaitedSetting, err)
	}
	return a, nil
}

// Encode returns the value of [AwaitedSetting].
func (a Awaited) Encode() string {
	text, _ := json.Marshal(a) // strings cannot fail
	return string(text)
}

// With returns what a cluster awaits, given the stored value a and the node's last restore.
func (a Awaited) With(cluster string, last admin.Branch) Awaited {
	if a.Cluster != cluster {
		a = Awaited{Cluster: cluster}
	}
	if last.Awaits == nil || last.History == a.History {
		return a
	}
	for _, r := range last.Awaits {
		a = a.Without(r.Name)
	}
	return Awaited{Cluster: cluster, History: last.History, Ranges: slices.Concat(last.Awaits, a.Ranges)}
}

// IsNamed returns a test for the range that has one of the names. A later restore can move the
// start of a range, so only the end of its name counts.
func IsNamed(names ...string) func(admin.AwaitedRange) bool {
	return func(r admin.AwaitedRange) bool {
		return slices.ContainsFunc(names, func(name string) bool {
			_, end, _ := strings.Cut(name, "-")
			return strings.HasSuffix(r.Name, "-"+end)
		})
	}
}

// Without returns a without the range that has one of the names.
func (a Awaited) Without(names ...string) Awaited {
	a.Ranges = slices.DeleteFunc(slices.Clone(a.Ranges), IsNamed(names...))
	return a
}

// Awaits returns the ranges for which the group waits after a restore of running nodes: its own,
// and those that an undone restore was still waiting for, unless the target includes them.
func (f *Facts) Awaits(b admin.Branch) (ranges []admin.AwaitedRange) {
	if f.Stopped {
		return nil
	}
	isOnlyMistake := b.Target.Before != "" && b.Writes == 1 && b.Discarded == nil
	if b.Saved != "" && b.Writes > 0 && !isOnlyMistake {
		ranges = append(ranges, admin.AwaitedRange{Name: b.Saved, Except: b.Target.Before})
	}
	undone := (&decision{Facts: *f, branch: b}).undone()
	earlier, _ := DecodeAwaited(undone.Awaited) // a node has written it
	for _, r := range earlier.Without(b.Saved).Ranges {
		var first, last wal.LSN
		_, _ = fmt.Sscanf(r.Name, "%d-%d-", &first, &last)
		// The target is now inside the range, so its mistake is that of this restore.
		if b.Discarded != nil && first <= b.Fork {
			r.Except = b.Target.Before
		}
		if last > b.Fork {
			ranges = append(ranges, r)
		}
	}
	return ranges
}
