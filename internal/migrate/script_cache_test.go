package migrate

import (
	"bytes"
	"testing"

	"repld/internal/base/slots"
)

// Redis before 7.0 replicates its script cache.
func TestScriptCacheOfShard(t *testing.T) {
	loader, scope := newModel(t).a.o.Loader(), keyScope{shard: slots.All()}
	for line, want := range map[string]bool{"SCRIPT LOAD return": true, "script flush": false} {
		if got, err := scope.admitCommand(loader, command{0, bytes.Fields([]byte(line))}); err != nil || got != want {
			t.Errorf("%s: admitted %v, %v", line, got, err)
		}
	}
}
