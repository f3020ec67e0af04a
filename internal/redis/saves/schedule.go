package saves

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Point asks for a save once both the time and the changes since the last one are reached.
type Point struct {
	After   time.Duration
	Changes uint64
}

// Schedule is the value of the directive save. An empty one asks for no saves.
type Schedule []Point

// DefaultSchedule returns that of Redis.
func DefaultSchedule() Schedule {
	return Schedule{{time.Hour, 1}, {5 * time.Minute, 100}, {time.Minute, 10000}}
}

var errSchedule = errors.New("want pairs of seconds and changes, such as 3600 1")

// ParseSchedule reads pairs of seconds and changes.
func ParseSchedule(text string) (s Schedule, err error) {
	for pair := range slices.Chunk(strings.Fields(text), 2) {
		if len(pair) < 2 {
			return nil, errSchedule
		}
		seconds, badSeconds := strconv.ParseUint(pair[0], 10, 32)
		changes, badChanges := strconv.ParseUint(pair[1], 10, 64)
		if badSeconds != nil || badChanges != nil || seconds == 0 {
			return nil, errSchedule
		}
		s = append(s, Point{time.Duration(seconds) * time.Second, changes})
	}
	return s, nil
}

// String returns the text that [ParseSchedule] reads.
func (s Schedule) String() string {
	var pairs []string
	for _, p := range s {
		pairs = append(pairs, fmt.Sprint(int64(p.After/time.Second), p.Changes))
	}
	return strings.Join(pairs, " ")
}

func (s Schedule) isDue(elapsed time.Duration, changes uint64) bool {
	return slices.ContainsFunc(s, func(p Point) bool {
		return elapsed >= p.After && changes >= p.Changes
	})
}
