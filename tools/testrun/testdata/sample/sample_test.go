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
	timeOut := func(t *testing.T) { testenv.TimedOut(t, "no active") }
	switch failure {
	case "timeout", "twice":
		t.Log("started")
		t.Cleanup(func() { testenv.Notef(t, "logs kept") })
		timeOut(t)
	case "setup":
		testenv.SetupFailed(t, "no port")
	case "subtest":
		t.Run("a", timeOut)
	case "wrong":
		t.Error("lost write")
	case "wrong before":
		t.Error("lost write")
		timeOut(t)
	case "wrong after":
		t.Cleanup(func() { t.Error("lost write") })
		timeOut(t)
	case "wrong parent":
		t.Error("lost write")
		t.Run("a", timeOut)
	case "wrong sibling":
		t.Run("a", timeOut)
		t.Run("b", func(t *testing.T) { t.Fail() })
	case "panic":
		t.Cleanup(func() { panic("bug") })
		timeOut(t)
	case "exit":
		t.Cleanup(func() { os.Exit(2) })
		timeOut(t)
	case "missing", "missing but allowed":
		testenv.Missing(t, failure, "install it")
	}
}
