package info

import (
	"bytes"
	"strings"
	"testing"
)

func TestSlowlogHidesPasswordOfConfigSet(t *testing.T) {
	got := strings.Join(slowlogArgs(bytes.Fields([]byte("CONFIG SET hz 5 RequirePass secret"))), " ")
	if got != "CONFIG SET hz 5 RequirePass (redacted)" {
		t.Error(got)
	}
}
