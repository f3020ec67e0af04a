package commands

import (
	"testing"
	"time"

	"repld/internal/redis/resp"
	"repld/internal/redis/script"
)

// echoHost replies with a string to every command that a script calls.
type echoHost struct{ w *resp.Writer }

func (h echoHost) Call([][]byte) []byte {
	h.w.Reset(1 << 10)
	h.w.BulkString("token")
	return h.w.Bytes()
}

func (h echoHost) Log(int, string) {}

func (h echoHost) SetProtocol(int) {}

func (h echoHost) Allows([][]byte) (yes, known bool) { return true, true }

// noBudgetHost is a Host that sets no script time budget.
type noBudgetHost struct{ Host }

func (noBudgetHost) ScriptBudget() time.Duration { return 0 }

// BenchmarkScript measures a lock-release script, excluding the cost of the commands it calls.
func BenchmarkScript(b *testing.B) {
	p, err := script.Compile([]byte(`if redis.call("get",KEYS[1])==ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end`))
	if err != nil {
		b.Fatal(err)
	}
	w, h := resp.NewWriter(1<<20), echoHost{resp.NewWriter(1 << 20)}
	s, r := &Scripts{Limit: 1 << 40}, &scriptRun{outer: &Call{Host: noBudgetHost{}}}
	keys, args := [][]byte{[]byte("lock")}, [][]byte{[]byte("token")}
	b.ReportAllocs()
	for b.Loop() {
		w.Reset(1 << 10)
		e := s.acquireEngine()
		e.Run(s.beginRun(r), p, keys, args, h, w)
		s.endRun(r, e)
	}
}
