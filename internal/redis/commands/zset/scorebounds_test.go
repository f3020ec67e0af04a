package zset

import (
	"strconv"
	"strings"
	"testing"

	"repld/test/support/commandtest"
)

// ZREMRANGEBYSCORE keeps exactly the members outside of open, infinite and negative-zero bounds.
func TestScoreBounds(t *testing.T) {
	for _, c := range []struct{ min, max, left string }{
		{"1", "(+inf", "*3 $3 low $4 zero $4 high"},
		{"(-inf", "+inf", "*1 $3 low"},
		{"(-0", "+inf", "*2 $3 low $4 zero"},
	} {
		for _, between := range []int{2, 200} { // removed one by one, and as a range
			d := commandtest.New(t, Commands())
			fill := []string{"ZADD", "z", "-inf", "low", "0", "zero", "+inf", "high"}
			for i := range between {
				fill = append(fill, "1", strconv.Itoa(i)+strings.Repeat("x", 2000))
			}
			d.Do(fill...)
			d.Do("ZREMRANGEBYSCORE", "z", c.min, c.max)
			if got := d.Do("ZRANGE", "z", "0", "-1"); got != c.left {
				t.Errorf("after %s %s among %d: got %s, want %s", c.min, c.max, between, got, c.left)
			}
		}
	}
}

// As in Redis, infinity times 0 in a later input makes a sum 0, and is no minimum or maximum.
func TestIntersectionWithZeroWeight(t *testing.T) {
	d := commandtest.New(t, Commands())
	d.Do("ZADD", "a", "inf", "m")
	d.Do("ZADD", "b", "1", "m")
	for aggregate, want := range map[string]string{"SUM": "$1 0", "MIN": "$1 1", "MAX": "$1 1"} {
		d.Do("ZINTERSTORE", "d", "2", "b", "a", "WEIGHTS", "1", "0", "AGGREGATE", aggregate)
		if got := d.Do("ZSCORE", "d", "m"); got != want {
			t.Errorf("%s: got %s, want %s", aggregate, got, want)
		}
	}
}
