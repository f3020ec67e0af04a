package golden

import (
	"fmt"
	"testing"
)

// databases is a node's directory with keys in several databases, of which two were swapped and a large one was emptied, as 1.1 writes them.
const databases = "1.1/databases"

// in is a command in another database.
func in(db int, command string) string {
	return fmt.Sprintf(`EVAL "redis.call('select',%d)return(redis.call(%s))" 0`, db, command)
}

// A node starts on databases that 1.1 wrote, from its state and from its log alone.
func TestDatabases(t *testing.T) {
	startsOn(t, databases, map[string]string{"GET k": "zero", in(1, "'get','k'"): "two", in(2, "'get','k'"): "one", in(2, "'pexpiretime','k'"): ":4102444800000",
		in(3, "'scard','tags'"): ":2", in(15, "'get','k'"): "zero", in(5, "'dbsize'"): ":1", in(5, "'get','k'"): "five", "DBSIZE": ":1"})
}
