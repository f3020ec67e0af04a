//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
)

// runInInitFolder runs a script in the folder that replctl init wrote, whose files the nodes use.
func runInInitFolder(t *testing.T, c *cluster.Cluster, script string) {
	t.Helper()
	path := "PATH=" + filepath.Dir(cluster.Binary(t, "replctl")) + ":" + os.Getenv("PATH")
	run(t, "env", "--chdir", c.InitPath(), path, "sh", "-ec", script)
}

// The manual's replacement of the CA refuses no new connection of a client, which gets its files
// only after each step.
func TestReplaceCA(t *testing.T) {
	t.Parallel()
	c := cluster.Initialized(t, harness.Spec{})
	connect := func(u harness.User) (err error) {
		for _, n := range c.Nodes() {
			client := c.Connect(n.OverTLS(u))
			err = errors.Join(err, client.Ping(t.Context()).Err(), client.Close())
		}
		return err
	}
	first := c.User("app")
	_, section, _ := strings.Cut(read(t, "../../docs/operating/security.md"), "### Replace the CA\n")
	section, _, _ = strings.Cut(section, "\n#")
	for i, block := range strings.Split(section, "```sh\n")[1:] {
		script, _, _ := strings.Cut(block, "```")
		app := c.User("app")
		ctx, done := context.WithCancel(t.Context())
		failure := make(chan error, 1)
		go func() {
			var err error
			for err == nil && ctx.Err() == nil {
				err = connect(app)
			}
			failure <- err
		}()
		runInInitFolder(t, c, script)
		done()
		if err := errors.Join(<-failure, connect(app), connect(c.User("app"))); err != nil {
			t.Fatalf("step %d: %v", i+1, err)
		}
	}
	if connect(first) == nil {
		t.Error("the nodes still use the old CA")
	}
	active, _ := c.WaitActive(0, waitLong)
	standby := c.Others(active.Name)[0]
	standby.Stop()
	standby.Start()
	c.WaitHealthy()
}

// The files of the client port raise the same alarm as those for peers.
func TestAlarmCoversClientPort(t *testing.T) {
	t.Parallel()
	c := cluster.Initialized(t, harness.Spec{Nodes: harness.Hot("a")})
	runInInitFolder(t, c, `replctl certs init shop --clients --dir short --valid 24h
		cp short/ca.crt a/client-ca.crt`)
	cluster.Until(t, waitLong, func() error {
		out, err := c.Node("a").Replctl(t.Context(), "status")
		if err == nil || !strings.Contains(out+err.Error(), "client-ca.crt expires") {
			return fmt.Errorf("no alarm: %s", out)
		}
		return nil
	})
}
