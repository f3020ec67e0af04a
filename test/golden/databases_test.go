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

func TestWriteDatabases(t *testing.T) {
	makes := []string{"SET k zero", in(1, "'set','k','one','pxat',4102444800000"), in(2, "'set','k','two'"), "SWAPDB 1 2", "SADD tags a b", "MOVE tags 3", "COPY k k DB 15",
		`EVAL "redis.call('select',5) for i=1,2000 do redis.call('set',i,i) end" 0`, in(5, "'flushdb'"), in(5, "'set','k','five'")}
	writeNode(t, databases, makes)
}

// A node starts on databases that 1.1 wrote, from its state and from its log alone.
func TestDatabases(t *testing.T) {
	startsOn(t, databases, map[string]string{"GET k": "zero", in(1, "'get','k'"): "two", in(2, "'get','k'"): "one", in(2, "'pexpiretime','k'"): ":4102444800000",
		in(3, "'scard','tags'"): ":2", in(15, "'get','k'"): "zero", in(5, "'dbsize'"): ":1", in(5, "'get','k'"): "five", "DBSIZE": ":1"})
}
