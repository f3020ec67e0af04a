//go:build e2e

package e2e

import (
	"os"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

func TestMain(m *testing.M) {
	redis.SetLogger(&logging.VoidLogger{}) // clients of killed nodes log a lot
	testenv.DefaultParallel(3)
	code := m.Run()
	cluster.Cleanup()
	os.Exit(code)
}
