package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"repld/internal/operate/config"
)

func writeIn(t *testing.T, dir, name, text string) string {
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestChangedEnvFileIsCheckedAsSystemdReadsIt(t *testing.T) {
	dir := t.TempDir()
	o := config.LoadOptions{File: writeIn(t, dir, "repld.yml", "{cluster: shop, data: d}")}
	const node = "REPLD_NODE=a\n"
	writeIn(t, dir, "repld.env", node)
	t.Setenv("REPLD_NODE", "a")
	if watchEnvFile(dir, o) != nil {
		t.Error("the file is checked although no unit reads it")
	}
	t.Setenv("CONFIGURATION_DIRECTORY", dir)
	next := watchEnvFile(dir, o)
	for text, want := range map[string]string{
		node + "REPLD_LOG_LEVEL=debgu":        "REPLD_LOG_LEVEL",
		node + `REPLD_LOG_LEVEL = "debug"`:    "[] <nil>",
		node + "export REPLD_LOG_LEVEL=debgu": "[] <nil>",
		node + "REPLD_LOG_LEVEL=de\\\nbug":    "NAME=VALUE] <nil>",
		"# " + node:                           "node: ",
	} {
		writeIn(t, dir, "repld.env", text)
		if s, err := next(); !strings.Contains(fmt.Sprint(s.Warnings, err), want) || os.Getenv("REPLD_LOG_LEVEL") != "" {
			t.Errorf("%q: %v, %v", text, s.Warnings, err)
		}
	}
}

func TestChangedDirectivesAreReportedWithoutWorkingDirectory(t *testing.T) {
	dir, work := t.TempDir(), t.TempDir()
	t.Chdir(work)
	base := "dir " + dir + "\n"
	a := &redisCommand{app: &app{}, args: []string{writeIn(t, dir, "redis.conf", base)}}
	r, err := a.translate()
	if removed := os.Remove(work); err != nil || removed != nil {
		t.Fatal(err, removed)
	}
	next := a.watchDirectives(r)
	for text, want := range map[string]string{
		"timeout 5":           "[] <nil>",
		"save 1 1\nlogfile x": "[logfile save] <nil>",
		"logfile absent/x":    "[logfile] logfile: ",
		"dir absent":          "[] dir: ",
	} {
		writeIn(t, dir, "redis.conf", base+text)
		if s, err := next(); !strings.HasPrefix(fmt.Sprint(s.Changed, err), want) {
			t.Errorf("%q: %v, %v", text, s.Changed, err)
		}
	}
}
