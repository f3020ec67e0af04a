package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// The Redis version whose tests are run. It ships with Debian 12 and is the reference for
// docs/reference/compatibility.md.
const (
	version = "7.0.15"
	release = "bookworm"
)

// fetch returns the directory with the Redis sources. apt downloads and verifies them, using
// package lists and a sources file under cache instead of the system's.
func fetch(ctx context.Context, cache string) (string, error) {
	cache, err := filepath.Abs(cache) // apt resolves relative paths against its own directory
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "redis-"+version)
	if _, err := os.Stat(filepath.Join(dir, "tests", "test_helper.tcl")); err == nil {
		return dir, nil
	}
	work := filepath.Join(cache, "fetch")
	if err := errors.Join(os.RemoveAll(work), os.MkdirAll(filepath.Join(work, "lists", "partial"), 0o755)); err != nil {
		return "", err
	}
	defer os.RemoveAll(work)
	list := filepath.Join(work, "sources.list")
	if err := os.WriteFile(list, []byte("deb-src http://deb.debian.org/debian "+release+" main\n"), 0o644); err != nil {
		return "", err
	}
	apt := []string{"-q", "-o", "Dir::Etc::sourcelist=" + list, "-o", "Dir::Etc::sourceparts=/dev/null", "-o", "Dir::State::lists=" + filepath.Join(work, "lists"),
		"-o", "Dir::Cache=" + work, "-o", "APT::Sandbox::User="}
	for _, args := range [][]string{append(apt, "update"), append(apt, "source", "--download-only", "redis")} {
		if err := command(ctx, work, "apt-get", args...); err != nil {
			return "", err
		}
	}
	archives, err := filepath.Glob(filepath.Join(work, "redis_"+version+".orig.tar.*"))
	if err != nil || len(archives) != 1 {
		return "", fmt.Errorf("apt-get got %q for redis %s: %v", archives, version, err)
	}
	if err := command(ctx, work, "tar", "-xf", archives[0]); err != nil {
		return "", err
	}
	return dir, os.Rename(filepath.Join(work, filepath.Base(dir)), dir) // publish atomically
}

func command(ctx context.Context, dir, name string, args ...string) error {
	c := exec.CommandContext(ctx, name, args...)
	c.Dir = dir
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, out)
	}
	return nil
}
