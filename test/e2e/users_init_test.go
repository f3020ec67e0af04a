//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"repld/client"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
)

func TestRotateUserOfInit(t *testing.T) {
	t.Parallel()
	c := cluster.Initialized(t, harness.Spec{})
	a, _ := c.WaitActive(0, waitLong)
	b := c.Others(a.Name)[0]
	file, password := c.InitPath(b.Name, "users.acl"), filepath.Join(t.TempDir(), "new")
	original := read(t, file)
	install := func(text string) {
		cluster.Must(t, os.WriteFile(file, []byte(text), 0o600))
		b.Stop()
		b.Start()
		c.WaitMeshed()
	}
	rotate := []string{"user", "rotate", "app", "--password-file", password}

	// A revocation has reached only one node.
	install(strings.Replace(original, "user report ", "# ", 1))
	replctlFails(t, a, "the ACL files differ", "user", "rotate", "report", "--password-file", password)
	replctlFails(t, a, "user report is not on "+b.Name, "doctor")
	cluster.Must(t, os.Chmod(file, 0o400))
	replctlFails(t, a, "replctl user adopt app", rotate...)
	cluster.Must(t, os.Chmod(file, 0o600))
	current := c.InitPath("users", "app", "password")
	replctlFails(t, a, "current password", "user", "rotate", "app", "--password-file", current)
	if !strings.Contains(read(t, file), "user app") {
		t.Error("a refused rotation has changed the ACL file")
	}

	old := startUserLoad(t, c, c.User("app"))
	old.awaitWrites(t, c)
	repeatReplctl(t, b, rotate...)
	load := startUserLoad(t, c, replicatedUser(t, "app", password))
	old.awaitWrites(t, c)
	old.stop()
	repeatReplctl(t, b, append(rotate, "--finish")...)
	load.awaitWrites(t, c)
	load.stop()
	for _, n := range c.Nodes() {
		err := c.Connect(n.OverSocket(c.User("app"))).Ping(t.Context()).Err()
		if !redis.IsAuthError(err) || strings.Contains(read(t, c.InitPath(n.Name, "users.acl")), "user app") {
			t.Errorf("node %s keeps the old password: %v", n.Name, err)
		}
	}

	install(original)
	if err := c.Connect(b.OverSocket(c.User("app"))).Ping(t.Context()).Err(); !redis.IsAuthError(err) {
		t.Errorf("the old file has brought the old password back: %v", err)
	}
	replctlFails(t, a, "replctl user remove app --use-file", "doctor")
	repeatReplctl(t, a, "user", "rotate", "app", "--password-file", password+"2")
	if strings.Contains(read(t, file), "user app") {
		t.Error("a rotation has left the overridden line")
	}
	install(original)
	repeatReplctl(t, a, "user", "remove", "app", "--use-file")
	if out := repeatReplctl(t, a, "user", "list"); !strings.Contains(out, "no replicated users") {
		t.Error(out)
	}
	cluster.Must(t, c.Connect(b.OverSocket(c.User("app"))).Ping(t.Context()).Err())
}

func TestRotateWithFolder(t *testing.T) {
	t.Parallel()
	c := cluster.Initialized(t, harness.Spec{Init: harness.Init{Shards: 2}})
	a, app := c.Node("a"), c.User("app")
	dir, file := filepath.Join(t.TempDir(), "saved"), filepath.Join(t.TempDir(), "new")
	cluster.Must(t, os.Mkdir(dir, 0o700))
	runInInitFolder(t, c, "cp -R . "+dir)
	password := func(dir string) string {
		return strings.TrimSpace(read(t, filepath.Join(dir, "users", "app", "password")))
	}
	rotate := []string{"user", "rotate", "app", "--password-file", file, "--dir", dir}
	replctlFails(t, a, "leave out --group", append(rotate, "--group", "g1")...)
	replctlFails(t, a, "leave out --group", append(rotate, "--group", "g1", "--folder-only")...)
	repeatReplctl(t, a, rotate...)
	if password(filepath.Join(dir, "before-rotation.1")) != app.Password {
		t.Error("the former password was not kept")
	}
	repeatReplctl(t, a, append(rotate, "--finish")...)
	if err := c.Connect(a.OverTLS(app)).Ping(t.Context()).Err(); !redis.IsAuthError(err) {
		t.Errorf("with the former password: %v", err)
	}
	app.Password = password(dir)
	cluster.Must(t, c.Connect(a.OverTLS(app)).Ping(t.Context()).Err())

	partial := repeatReplctl(t, a, "user", "rotate", "app", "--password-file", file+"2", "--group", "g1")
	if !strings.Contains(partial, "with --finish") || strings.Contains(partial, "--folder-only") {
		t.Errorf("after a rotation in one group:\n%s", partial)
	}
}

func TestAddUserWithFolder(t *testing.T) {
	t.Parallel()
	c := cluster.Initialized(t, harness.Spec{Nodes: harness.Hot("a")})
	a := c.Node("a")
	runInInitFolder(t, c, "replctl user add billing --dir . --folder-only")
	billing, app := c.User("billing"), c.User("app")
	runInInitFolder(t, c, `replctl init staging a=127.0.0.1 --dir ../staging
		REPLD_CONFIG=a/repld.yml replctl user add intern --dir ../staging 2>&1 | grep 'belongs to the cluster staging'
		test ! -e ../staging/users/intern`)
	replctlFails(t, a, "may have been revoked", "user", "add", "billing", "--dir", c.InitPath())
	kept := c.InitPath("users", "billing", "password")
	repeatReplctl(t, a, "user", "add", "billing", "--password-file", kept)
	repeatReplctl(t, a, "user", "add", "billing", "--dir", c.InitPath())
	settings := func(u harness.User) string {
		text := read(t, c.InitPath("users", u.Name, "connection.env"))
		return strings.NewReplacer(u.Password, "", u.Name, "").Replace(text)
	}
	if settings(billing) != settings(app) {
		t.Errorf("connection.env has\n%s\nand that of init\n%s", settings(billing), settings(app))
	}
	if err := c.Connect(a.OverTLS(billing)).FlushAll(t.Context()).Err(); !redis.IsPermissionError(err) {
		t.Fatal(err)
	}
	runInInitFolder(t, c, `export REPLD_CONFIG=a/repld.yml
		replctl doctor | grep 'billing was denied the command flushall'
		replctl user remove biling 2>&1 | grep 'no replicated user biling'
		echo 'secret ' >spaced
		replctl user add x --password-file spaced 2>&1 | grep 'ends with a space'`)
	replctlFails(t, a, "rule 1: unknown command", "user", "set", "billing", "--rules", "+hunter2")
	if strings.Contains(repeatReplctl(t, a, "events"), "hunter2") {
		t.Error("a misplaced password is in the audit log")
	}

	_, err := client.FromConfig(a.Config())
	cluster.Must(t, err)
	o, err := client.FromFolder(c.InitPath("users", "billing"))
	cluster.Must(t, err)
	own, err := client.New(o)
	cluster.Must(t, err)
	defer own.Close()
	_, err = own.Write(t.Context(), "SET", "k", "v")
	cluster.Must(t, err)
}
