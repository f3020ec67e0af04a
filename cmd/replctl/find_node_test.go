package main

import (
	"io/fs"
	"strings"
	"testing"
)

func TestUnreadableConfigurationIsNamed(t *testing.T) {
	err := noNodeError(&fs.PathError{Err: fs.ErrPermission})
	if exitCodeOf(err) != exitUsage || !strings.Contains(err.Error(), "sudo") {
		t.Error(err)
	}
}

func TestFailoverSuggestsSwitchover(t *testing.T) {
	_, errOut, code := replctl(t, "failover")
	if code != exitUsage || !strings.Contains(errOut, "switchover") {
		t.Errorf("exit %d: %s", code, errOut)
	}
}
