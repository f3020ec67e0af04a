//go:build e2e

package cluster

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"

	"repld/test/support/cluster/harness"
	"repld/test/support/testenv"
)

// fatalRecorder keeps the message of Fatal instead of failing the test.
type fatalRecorder struct {
	testing.TB
	message string
}

func (r *fatalRecorder) Fatal(args ...any) {
	r.message = fmt.Sprint(args...)
	runtime.Goexit()
}

func TestOnlyTimeoutOfFirstStartIsRetried(t *testing.T) {
	noWrites := func() error { return errors.New("no writes") }
	for name, wait := range map[string]func(testing.TB){
		"first start": func(t testing.TB) { mustStartNew(t, harness.ErrTimeout) },
		"failover":    func(t testing.TB) { (&Cluster{t: t}).WaitActive(1, 0) },
		"condition":   func(t testing.TB) { Until(t, 0, noWrites) },
		"harness":     func(t testing.TB) { Must(t, harness.ErrTimeout) },
	} {
		t.Run(name, func(t *testing.T) {
			r := &fatalRecorder{TB: t}
			var ended sync.WaitGroup
			ended.Go(func() { wait(r) })
			ended.Wait()
			retried := strings.HasPrefix(r.message, testenv.RetryMark)
			if r.message == "" || retried != (name == "first start") {
				t.Errorf("the wait ends with %q", r.message)
			}
		})
	}
}
