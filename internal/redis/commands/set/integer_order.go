package set

import (
	"slices"
	"strconv"

	"repld/internal/collection"
	"repld/internal/redis/resp"
)

// maxSortedIntegers is the default of set-max-intset-entries in Redis.
const maxSortedIntegers = 512

// walk calls visit for each member of a set until it returns false.
type walk func(visit func(member []byte) bool) error

func isIntset(s *collection.Set) bool { return s.Encoding() == "intset" }

// eachInReplyOrder is like each(visit), but visits a small set of integers in ascending order.
// Redis returns its intsets that way, and applications show them as they come.
func eachInReplyOrder(each walk, visit func(member []byte) bool) error {
	var held []int64
	holding := true
	release := func() bool {
		holding = false
		slices.Sort(held)
		var digits []byte
		for _, n := range held {
			digits = strconv.AppendInt(digits[:0], n, 10)
			if !visit(digits) {
				return false
			}
		}
		return true
	}
	err := each(func(member []byte) bool {
		if !holding {
			return visit(member)
		}
		if n, ok := resp.ParseInt(member); ok && len(held) < maxSortedIntegers {
			held = append(held, n)
			return true
		}
		return release() && visit(member)
	})
	if err == nil && holding {
		release()
	}
	return err
}
