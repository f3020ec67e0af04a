//go:build e2e

package introspection

import (
	"os"
	"testing"

	"repld/test/support/cluster"
)

func TestMain(m *testing.M) {
	code := m.Run()
	cluster.Cleanup()
	os.Exit(code)
}
