//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/test/support/proc/proctest"
)

// TestReload checks that SIGHUP applies passwords, limits and hooks immediately, and that the
// status lists the settings that need a restart. Connections that used the old password are closed.
func TestReload(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name, text string, mode os.FileMode) string {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	settings := "cluster: shop\nnode: a\ndata: data\nadmin: {socket: admin}\n"
	write("old", "one\n", 0o600)
	write("new", "two", 0o600)
	file := write("repld.yml", settings+"limits: {script: 1h}\nclient: {socket: client, password_file: old}\n", 0o600)
	node := proctest.Start(t, exec.Command(cluster.Binary(t, "repld"), "--config", file))
	t.Cleanup(func() { _ = node.Stop(syscall.SIGTERM, waitLong) }) // lets a running hook finish
	login := func(password string) *redis.Client {
		c := redis.NewClient(&redis.Options{Network: "unix", Addr: filepath.Join(dir, "client"), Password: password, MaxRetries: -1})
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	before, after := login("one"), login("two")
	cluster.Until(t, time.Minute, func() error { return before.Set(t.Context(), "k", "v", 0).Err() })

	ran := filepath.Join(dir, "ran")
	hook := write("hook", "#!/bin/sh\ntouch "+ran+"\n", 0o700)
	write("repld.yml", settings+"client: {socket: client, password_file: new, max_clients: 77}\nhooks: {on_role_change: ["+hook+"]}\nlimits: {script: 10ms, bulk_rate: 1M, processors: 2, stall: 6s}\nwal: {retain: 2G}\nlog: {format: json, level: debug}\n", 0o600)
	if err := node.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	cluster.Until(t, time.Minute, func() error { return after.Get(t.Context(), "k").Err() })
	// The connection closes only after the new password takes effect.
	cluster.Until(t, time.Minute, func() error {
		if err := before.Get(t.Context(), "k").Err(); err == nil || !strings.Contains(err.Error(), "WRONGPASS") {
			return fmt.Errorf("with the old password: %v", err)
		}
		return nil
	})
	a := admin.NewClient(filepath.Join(dir, "admin"))
	defer a.Close()
	cluster.Until(t, time.Minute, func() error {
		st, err := a.Status(t.Context(), true)
		if err != nil {
			return err
		}
		if got := st.Nodes[0].PendingRestart; !slices.Equal(got, []string{"log.format", "wal.retain", "limits.stall"}) {
			return fmt.Errorf("waiting: %v", got)
		}
		return nil
	})
	if got := after.ConfigGet(t.Context(), "maxclients").Val()["maxclients"]; got != "77" {
		t.Errorf("maxclients is %s", got)
	}
	if err := after.WithTimeout(time.Minute).Eval(t.Context(), "while true do end", nil).Err(); err == nil || !strings.HasPrefix(err.Error(), "ERR") {
		t.Errorf("a script without an end: %v", err)
	}
	if _, err := admin.Demote.Call(t.Context(), a, admin.DemoteRequest{Reason: "test"}, nil); err != nil {
		t.Fatal(err)
	}
	cluster.Until(t, time.Minute, func() error {
		_, err := os.Stat(ran)
		return err
	})
}
