package marked

import (
	"fmt"
	"strings"
)

// Commands returns commands that store the marker in values of every type, small and large, and
// commands that remove all of it again in various ways. Each key begins with prefix. They need
// the JSON module.
func Commands(prefix string) (writes, deletions [][]string) {
	count := 0
	add := func(lines ...string) {
		count++
		for i, line := range lines {
			line = strings.NewReplacer("KEY", fmt.Sprint(prefix, count), "SECRET", Marker).Replace(line)
			if i < len(lines)-1 {
				writes = append(writes, strings.Fields(line))
			} else {
				deletions = append(deletions, strings.Fields(line))
			}
		}
	}
	for _, n := range []int{2, 1500} {
		each := func(format string) string {
			var all strings.Builder
			for i := range n {
				all.WriteString(" " + strings.ReplaceAll(format, "#", fmt.Sprintf("%05d", i)))
			}
			return all.String()
		}
		text := strings.Repeat("SECRET", 10*n)
		add("SET KEY "+text, "SET KEY other")
		add("SET KEY "+text, "GETDEL KEY")
		add("SET KEY "+text, "PEXPIRE KEY 1")
		add("SETRANGE KEY 100 "+text, "SETRANGE KEY 100 "+strings.Repeat("x", 10*n*len(Marker)))
		add(`JSON.SET KEY $ {"a":"`+text+`","b":1}`, "JSON.DEL KEY $.a")
		add("HSET KEY"+each("SECRET# SECRET kept# 1"), "HDEL KEY"+each("SECRET#"))
		add("HSET KEY SECRET SECRET"+each("kept# 1"), "HPEXPIRE KEY 1 FIELDS 1 SECRET")
		add("HSET KEY"+each("SECRET# SECRET"), "DEL KEY")
		add("SADD KEY"+each("SECRET#"), fmt.Sprint("SPOP KEY ", n))
		add("SADD KEY"+each("SECRET# kept#"), "SREM KEY"+each("SECRET#"))
		add("RPUSH KEY"+each("SECRET")+each("kept"), fmt.Sprint("LPOP KEY ", n))
		add("RPUSH KEY"+each("SECRET")+each("kept"), fmt.Sprint("LTRIM KEY ", n, " -1"))
		add("ZADD KEY"+each("0 SECRET# 1 kept#"), fmt.Sprint("ZPOPMIN KEY ", n))
		add("ZADD KEY"+each("2 SECRET# 1 kept#"), "ZREMRANGEBYSCORE KEY 2 2")
		add("ZADD KEY"+each("0 #SECRETa 0 #SECRETb 0 #kept"), "ZREM KEY"+each("#SECRETa #SECRETb"))
		add("GEOADD KEY 1 1 SECRET"+each("2 2 kept#"), "ZREM KEY SECRET")
		add("XADD KEY 1"+each("SECRET SECRET"), "XADD KEY 2 kept 1", "XDEL KEY 1")
		add("XADD KEY 1 f SECRET", "XGROUP CREATE KEY g 0", "XGROUP CREATECONSUMER KEY g SECRET", "UNLINK KEY")
	}
	return writes, deletions
}
