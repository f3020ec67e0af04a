package golden

import (
	"fmt"
	"testing"
)

// databases is a data directory written by 1.1 with keys in several databases. Two of them were
// swapped, and a large one was flushed.
const databases = "1.1/databases"

// inDB returns a command that runs in database db.
func inDB(db int, command string) string {
	return fmt.Sprintf(`EVAL "redis.call('select',%d)return(redis.call(%s))" 0`, db, command)
}

// TestDatabases checks that a node opens databases written by 1.1, both from the state and from the
// log alone.
func TestDatabases(t *testing.T) {
	checkStartsOn(t, databases, map[string]string{"GET k": "zero", inDB(1, "'get','k'"): "two", inDB(2, "'get','k'"): "one", inDB(2, "'pexpiretime','k'"): ":4102444800000",
		inDB(3, "'scard','tags'"): ":2", inDB(15, "'get','k'"): "zero", inDB(5, "'dbsize'"): ":1", inDB(5, "'get','k'"): "five", "DBSIZE": ":1"})
}
