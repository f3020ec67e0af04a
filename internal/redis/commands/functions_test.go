package commands

import (
	"fmt"
	"strings"
	"testing"

	"repld/internal/redis/resp"
)

// BenchmarkFunction runs the script of BenchmarkScript as one of ten functions in a library.
func BenchmarkFunction(b *testing.B) {
	var source strings.Builder
	source.WriteString("#!lua name=locks\nlocal function mine(key, token) return redis.call('get', key) == token end\n")
	for i := range 10 {
		fmt.Fprintf(&source, "redis.register_function('release%d', function(keys, args) if mine(keys[1], args[1]) then return redis.call('del', keys[1]) else return 0 end end)\n", i)
	}
	w, h := resp.NewWriter(1<<20), echoHost{resp.NewWriter(1 << 20)}
	s, r := &Scripts{Limit: 1 << 40}, &scriptRun{outer: &Call{Host: noBudgetHost{}}}
	library, err := s.loadLibrary([20]byte{}, func() ([]byte, error) { return []byte(source.String()), nil })
	if err != nil {
		b.Fatal(err)
	}
	keys, args := [][]byte{[]byte("lock")}, [][]byte{[]byte("token")}
	b.ReportAllocs()
	for b.Loop() {
		w.Reset(1 << 10)
		e := s.acquireEngine()
		e.Call(s.beginRun(r), library, "release5", keys, args, h, w)
		s.endRun(r, e)
	}
}
