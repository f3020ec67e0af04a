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

func TestFileWithoutDataLeadsToTheOnlyStoppedNode(t *testing.T) {
	for entries, want := range map[string]string{
		"repld/LOCK":                                  redisServerSocket,
		"repld.importing":                             redisServerSocket,
		"repld/LOCK repld.replaced-1/LOCK":            redisServerSocket,
		"repld/LOCK repld-renamed.instance":           redisServerSocket,
		"repld-b.rdb repld-b.rdb.instance":            "repld-b.rdb/admin.sock",
		"repld/LOCK repld-b.rdb repld-b.rdb.instance": "",
		"repld/go.mod":                                "",
	} {
		t.Chdir(t.TempDir())
		err := os.WriteFile("c.yml", []byte("node: a"), 0o600)
		for entry := range strings.FieldsSeq(entries) {
			err = errors.Join(err, os.MkdirAll(entry, 0o700))
		}
		if err != nil {
			t.Fatal(err)
		}
		a := app{config: "c.yml", root: "none"}
		socket, err := a.adminSocket()
		if socket != want || (err != nil && !strings.Contains(err.Error(), "--socket")) {
			t.Errorf("%s: socket %q, want %q: %v", entries, socket, want, err)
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
