//go:build integration

package golden

import (
	"testing"
)

func TestWriteDatabases(t *testing.T) {
	makes := []string{"SET k zero", inDB(1, "'set','k','one','pxat',4102444800000"), inDB(2, "'set','k','two'"), "SWAPDB 1 2", "SADD tags a b", "MOVE tags 3", "COPY k k DB 15",
		`EVAL "redis.call('select',5) for i=1,2000 do redis.call('set',i,i) end" 0`, inDB(5, "'flushdb'"), inDB(5, "'set','k','five'")}
	writeNode(t, databases, makes)
}
