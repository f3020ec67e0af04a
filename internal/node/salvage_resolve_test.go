package node

import (
	"fmt"
	"strings"
	"testing"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

// The records of a renewal lack the value of a long string, so it comes from the state.
func TestReplaceRenewedString(t *testing.T) {
	c := salvageCase{
		since: "SET set new; DEL deleted; EXPIRE renewed 900; APPEND edited x; RENAME moved other; sleep",
		keys:  "*", resolve: admin.ResolveReplace, conflicts: "edited moved",
		want: "STRLEN edited = :57001; STRLEN other = :57000",
	}
	for _, key := range []string{"set", "deleted", "renewed", "edited", "moved"} {
		c.before += fmt.Sprintf(";SET %s LONG EX 500; EXPIRE %[1]s 600", key)
		c.suffix += ";PERSIST " + key
		if !strings.Contains(c.conflicts, key) {
			c.want += fmt.Sprintf(";BITCOUNT %s = :228000; TTL %[1]s = :-1", key)
		}
	}
	bubble.Test(t, c.run)
}

// R35: salvage brings back any number of large values that have expired since the rollback.
func TestSalvageManyRenewedValues(t *testing.T) {
	testenv.Long(t)
	each := func(call string) string {
		return `EVAL "for i=1, 10100 do redis.call(` + call + `) end return 1" 0;`
	}
	bubble.Test(t, salvageCase{
		before: each("'HSET', i, 'a', 1, 'b', string.rep('x', 1100)") + each("'EXPIRE', i, 8"),
		suffix: each("'PERSIST', i"),
		since:  "sleep; sleep; sleep; DBSIZE = :0",
		want:   "DBSIZE = :10101",
	}.run)
}
