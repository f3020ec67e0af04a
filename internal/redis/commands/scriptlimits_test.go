package commands

import (
	"strings"
	"testing"
	"time"

	"repld/internal/redis/resp"
	"repld/internal/redis/script"
)

// TestScriptMemory checks that a script that keeps allocating is stopped long before its timeout.
func TestScriptMemory(t *testing.T) {
	p, err := script.Compile([]byte("local s, t = string.rep('x', 2^20), {} while true do t[#t+1] = s .. #t end"))
	if err != nil {
		t.Fatal(err)
	}
	s, before := &Scripts{Limit: time.Minute, Memory: 32 << 20}, liveHeapBytes()
	for range 3 {
		r := &scriptRun{outer: &Call{Host: noBudgetHost{}}}
		w, e := resp.NewWriter(1<<20), s.acquireEngine()
		e.Run(s.beginRun(r), p, nil, nil, r, w)
		s.endRun(r, e)
		if got := string(w.Bytes()); !strings.HasPrefix(got, "-ERR the script took too much memory") {
			t.Error(got)
		}
		if held := liveHeapBytes(); held > before+s.Memory {
			t.Fatalf("%d bytes are held after the script, %d before", held, before)
		}
	}
}
