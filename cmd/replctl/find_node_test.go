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

func TestDirectoryOfRedisIsNoDataDirectory(t *testing.T) {
	for _, x := range []struct {
		dir, entry string
		refused    bool
	}{
		{"redis/repld", "identity", false},
		{"redis/repld-b.rdb", "", false},
		{"redis", "", true},
		{"redis", "repld", true},
		{"repld", "repld.instance", true},
		{"repld-test", "dump.rdb", true},
	} {
		t.Chdir(t.TempDir())
		err := errors.Join(os.MkdirAll(x.dir+"/"+x.entry, 0o700), os.WriteFile("c.yml", nil, 0o600))
		if err != nil {
			t.Fatal(err)
		}
		a := app{config: "c.yml", root: "none"}
		_, err = a.nodeConfig(t.Context(), x.dir)
		if (err != nil) != x.refused || (x.refused && !strings.HasSuffix(err.Error(), x.dir+"/repld")) {
			t.Errorf("%+v: %v", x, err)
		}
	}
}
