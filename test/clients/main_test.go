//go:build e2e

package clients

import (
	"os"
	"testing"

	"repld/test/support/cluster"
)

func TestMain(m *testing.M) {
	var err error
	if programs.dir, err = os.MkdirTemp("", "clients"); err != nil {
		panic(err)
	}
	code := m.Run()
	_ = os.RemoveAll(programs.dir)
	cluster.Cleanup()
	os.Exit(code)
}
