//go:build integration

package sample

import (
	"os"
	"testing"

	"repld/test/support/testenv"
)

// TestSample fails in the way that FAILURE names. Its second run passes, unless that is "twice".
func TestSample(t *testing.T) {
	failure := os.Getenv("FAILURE")
	if os.Mkdir(os.Getenv("RAN"), 0o700) != nil && failure != "twice" {
		return
	}
	failSetup := func(t *testing.T) { testenv.SetupFailed(t, "no port") }
	switch failure {
	case "setup", "twice":
		t.Log("started")
		t.Cleanup(func() { testenv.Notef(t, "logs kept") })
		failSetup(t)
	case "timeout":
		testenv.TimedOut(t, "no active")
	case "subtest":
		t.Run("a", failSetup)
	case "wrong":
		t.Error("lost write")
	case "wrong before":
		t.Error("lost write")
		failSetup(t)
	case "wrong after":
		t.Cleanup(func() { t.Error("lost write") })
		failSetup(t)
	case "wrong parent":
		t.Error("lost write")
		t.Run("a", failSetup)
	case "wrong sibling":
		t.Run("a", failSetup)
		t.Run("b", func(t *testing.T) { t.Fail() })
	case "panic":
		t.Cleanup(func() { panic("bug") })
		failSetup(t)
	case "exit":
		t.Cleanup(func() { os.Exit(2) })
		failSetup(t)
	case "missing", "missing but allowed":
		testenv.Missing(t, failure, "install it")
	}
}
