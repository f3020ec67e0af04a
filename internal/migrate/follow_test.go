package migrate

import (
	"bytes"
	"testing"

	"repld/internal/redis/commands"
	"repld/internal/redis/rdbconv"
)

// Redis selects the client's database before it replicates a PUBLISH.
func TestPublishInUnsupportedDatabase(t *testing.T) {
	f := commandApplier{loader: rdbconv.NewLoader(&commands.Shared{})}
	for _, line := range []string{"SELECT 20", "PUBLISH c m"} {
		if err := f.addCommand(bytes.Fields([]byte(line))); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	if f.addCommand(bytes.Fields([]byte("SET k v"))) == nil {
		t.Error("a write to database 20 is accepted")
	}
}
