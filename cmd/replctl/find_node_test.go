package main

import (
	"errors"
	"io/fs"
	"os"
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

func TestSettingsWithoutDataFindRedisServer(t *testing.T) {
	t.Chdir(t.TempDir())
	for text, want := range map[string]string{"node: a": redisServerSocket, "data: /d": ""} {
		err := errors.Join(os.MkdirAll("repld", 0o700), os.WriteFile("c.yml", []byte(text), 0o600))
		a := app{config: "c.yml"}
		if a.findNode(); err != nil || a.socket != want {
			t.Errorf("%s: socket %q, want %q: %v", text, a.socket, want, err)
		}
	}
}
