//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/internal/archive"
	"repld/test/support/azurite"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
)

// azureCluster is a cluster from replctl init whose encrypted archive is in Azure's emulator.
type azureCluster struct {
	*cluster.Cluster
	t       *testing.T
	server  *azurite.Server
	keyFile string
	written int64 // the length of the list "orders"
}

// startOnAzure returns a cluster with some writes in a backup, and more in the archived log.
func startOnAzure(t *testing.T) *azureCluster {
	c := &azureCluster{t: t, server: azurite.Start(t), keyFile: filepath.Join(t.TempDir(), "key")}
	_, err := archive.NewKey(c.keyFile)
	cluster.Must(t, err)
	settings := func(*harness.Node) harness.Settings {
		return harness.Settings{
			"archive.url": c.server.URL("at"), "archive.key_file": c.keyFile, "archive.interval": "1s",
			"heartbeat.suspect": cluster.LenientSuspect.String(),
		}
	}
	c.Cluster = cluster.Initialized(t, harness.Spec{Init: harness.Init{Settings: settings}})
	c.writeAndArchive()
	c.replctl(c.Node("a"), "backup create")
	c.writeAndArchive()
	return c
}

func (c *azureCluster) replctl(n *cluster.Node, command string) {
	c.t.Helper()
	_, err := n.Replctl(c.t.Context(), append(strings.Fields(command), "--config", n.Config())...)
	cluster.Must(c.t, err)
}

func (c *azureCluster) writeAndArchive() {
	active, _ := c.WaitActive(0, time.Minute)
	for range 50 {
		cluster.Must(c.t, active.Redis().RPush(c.t.Context(), "orders", c.written).Err())
		c.written++
	}
	cluster.Until(c.t, time.Minute, func() error {
		s, err := active.Status()
		if err == nil && s.Archive.Archived != s.Durable {
			err = fmt.Errorf("%s is not archived: %+v", s.Durable, s.Archive)
		}
		return err
	})
}

func (c *azureCluster) wantAllWrites(n *cluster.Node) {
	c.t.Helper()
	cluster.Until(c.t, time.Minute, func() error {
		if got, err := n.Redis().LLen(c.t.Context(), "orders").Result(); got != c.written {
			return fmt.Errorf("%s has %d of %d writes: %v", n.Name, got, c.written, err)
		}
		return nil
	})
}

func TestAzureWholeClusterRestore(t *testing.T) {
	c := startOnAzure(t)
	for _, n := range c.Nodes() {
		n.Kill()
	}
	c.server.UseSAS("rwdl") // for an hour
	for _, n := range c.Nodes() {
		cluster.Must(t, os.RemoveAll(n.Dir))
		c.replctl(n, "restore "+n.Dir+" --whole-cluster --latest")
	}
	for _, n := range c.Nodes() {
		cluster.Must(t, n.Launch()) // each waits for the others
	}
	c.replctl(c.Node("a"), "wait --nodes")
	active, _ := c.WaitActive(0, time.Minute)
	c.wantAllWrites(active)
	c.writeAndArchive()
	c.replctl(active, "backup create")
	c.replctl(active, "backup check")
	if out, _ := active.Replctl(t.Context(), "doctor"); !strings.Contains(out, "archive.url expire at") {
		t.Errorf("doctor does not warn that the SAS expires:\n%s", out)
	}
}

// The standby has only permission to read and list.
func TestAzureLogShipping(t *testing.T) {
	c := startOnAzure(t)
	c.server.UseSAS("rl")
	ship := fmt.Sprintf("ship: {url: %q, of: %s, key_file: %q}", c.server.URL("at"), harness.ClusterName, c.keyFile)
	standby := cluster.Processes(t, cluster.Spec{
		Name: "other-site", Nodes: cluster.Hot("z"), StandbyReads: true,
		ExtraConfig: func(*cluster.Node) string { return ship },
	}).Node("z")
	c.wantAllWrites(standby)
	c.writeAndArchive()
	c.wantAllWrites(standby)
	for _, n := range c.Nodes() {
		n.Kill()
	}
	c.replctl(standby, "promote --allow-data-loss --yes")
	c.wantAllWrites(standby)
	cluster.Must(t, standby.Redis().Set(t.Context(), "promoted", 1, 0).Err())
}
