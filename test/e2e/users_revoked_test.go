//go:build e2e

package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/seed"
	"repld/test/support/testenv"
)

// revoking is a cluster in which passwords are revoked, with the ACL file that init has written.
type revoking struct {
	*undoCluster
	savedFile string
	revoked   []harness.User
	current   harness.User // app
	round     int
}

// revoke rotates app and removes another user. It returns an archived target from before that.
func (c *revoking) revoke() (target string) {
	t, a := c.t, c.active()
	c.round++
	name, files := fmt.Sprint("user", c.round), t.TempDir()
	repeatReplctl(t, a, "user", "add", name, "--password-file", filepath.Join(files, name))
	target = c.position()
	rotate := []string{"user", "rotate", "app", "--password-file", filepath.Join(files, "app")}
	repeatReplctl(t, a, rotate...)
	repeatReplctl(t, a, append(rotate, "--finish", "--force")...)
	repeatReplctl(t, a, "user", "remove", name, "report")
	c.revoked = append(c.revoked, c.current, replicatedUser(t, name, filepath.Join(files, name)))
	c.current = replicatedUser(t, "app", filepath.Join(files, "app"))
	c.awaitArchived(a.Node)
	return target
}

func (c *revoking) position() string {
	s, err := c.active().Status()
	cluster.Must(c.t, err)
	return fmt.Sprint(" --to-lsn ", uint64(s.Committed))
}

// restore restores in place, and gives the undone writes up, so that the group accepts new ones.
func (c *revoking) restore(n *cluster.Node, flags string) {
	out := c.shell(n, "replctl restore --in-place --force"+flags, 0)
	if strings.Contains(out, "WRITES ARE REFUSED") {
		c.shell(n, "replctl salvage give-up "+c.find(out, `salvage apply (\S+)`), 0)
	}
}

// rebuild installs the machines again from the saved folder.
func (c *revoking) rebuild(nodes ...*cluster.Node) {
	for _, n := range nodes {
		n.Kill()
	}
	for _, n := range nodes {
		n.Wipe()
		c.putFileBack(n)
		n.Start()
	}
}

func (c *revoking) putFileBack(n *cluster.Node) {
	cluster.Must(c.t, os.WriteFile(c.InitPath(n.Name, "users.acl"), []byte(c.savedFile), 0o600))
}

// expectLogins checks each node of a cluster, and an agent that still has the first password.
func (c *revoking) expectLogins(of *cluster.Cluster, agent *harness.Agent) {
	c.t.Helper()
	ping := func(n *cluster.Node, u harness.User) error {
		u.TLS = of.User("app").TLS
		client := of.Connect(n.OverTLS(u))
		defer client.Close()
		return client.Ping(c.t.Context()).Err()
	}
	for _, n := range of.Nodes() {
		for _, u := range c.revoked {
			if ping(n, u) == nil {
				c.t.Fatalf("%s accepts a revoked password of %s", n.Name, u.Name)
			}
		}
		for _, u := range []harness.User{c.current, of.User("exporter")} {
			cluster.Until(c.t, waitLong, func() error {
				if err := ping(n, u); !redis.IsPermissionError(err) { // exporter may not ping
					return err
				}
				return nil
			})
		}
	}
	if of.Connect(agent.OverSocket()).Set(c.t.Context(), "k", 1, 0).Err() == nil {
		c.t.Fatal("an agent writes with a revoked password")
	}
}

// R43
func TestRevokedPasswordsNeverReturn(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	c := &revoking{undoCluster: newUndoCluster(t, harness.Spec{}, harness.Settings{"client.forward_wait": "2s"})}
	c.savedFile, c.current = read(t, c.InitPath("a", "users.acl")), c.User("app")
	c.revoked = []harness.User{c.User("report")}
	agent := c.StartAgent(c.UserFolder("app"))
	steps := []func(){
		func() { // a rollback
			target := c.revoke()
			c.restore(c.active(), target)
		},
		func() { // a lost site
			target := c.revoke()
			c.rebuild(c.Nodes()...)
			c.WaitMeshed()
			c.restore(c.Node("a"), target)
		},
		func() { // a rebuilt node
			c.revoke()
			c.rebuild(c.Others(c.active().Name)[0])
		},
		func() { // a standby that is behind
			active := c.active()
			behind := c.Others(active.Name)[0]
			c.shell(active, "replctl hold "+behind.Name, 0)
			target := c.revoke()
			c.shell(behind, "replctl promote --yes "+behind.Name+target, 0)
		},
		func() { // a failover
			c.revoke()
			active, s := c.WaitActive(0, waitLong)
			active.Kill()
			c.WaitActive(s.Epoch, waitLong, active.Name)
			c.putFileBack(active)
			active.Start()
		},
	}
	for _, i := range rand.New(rand.NewPCG(seed.Seed(t), 0)).Perm(len(steps)) {
		steps[i]()
		c.expectLogins(c.Cluster, agent)
		c.shell(c.active(), "replctl wait --nodes", 0)
	}

	// A reshard comes last, because it ends the cluster.
	var seeds []string
	for _, n := range c.Nodes() {
		c.putFileBack(n)
		seeds = append(seeds, n.TCP)
	}
	next := cluster.Initialized(t, harness.Spec{Init: harness.Init{Shards: 1, From: c.Cluster.Cluster}})
	repeatReplctl(t, next.Node("a"), "reshard", "start", "--from", strings.Join(seeds, ","))
	repeatReplctl(t, next.Node("a"), "reshard", "cut-over")
	c.expectLogins(next, agent)
}

// R43: the site is lost, and the archived log has a gap between the target and the last backup.
func TestRestoreBeforeAGapKeepsTheNewestUsers(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	c := &revoking{undoCluster: newUndoCluster(t, harness.Spec{}, harness.Settings{"client.forward_wait": "2s"})}
	c.savedFile, c.current = read(t, c.InitPath("a", "users.acl")), c.User("app")
	c.revoked = []harness.User{c.User("report")}
	agent := c.StartAgent(c.UserFolder("app"))
	folder := strings.TrimPrefix(c.find(read(t, c.InitPath("a", "repld.yml")), `(file://[^\s"',}]+)`), "file://")
	chunks := func() []string {
		paths, err := filepath.Glob(filepath.Join(folder, "*/default/log/*"))
		cluster.Must(t, err)
		return paths
	}
	target := c.revoke()
	lost := chunks()[len(chunks())-1]
	c.shell(c.active(), "replctl backup create", 0)
	c.revoke()
	stopAll := func() {
		for _, n := range c.Nodes() {
			n.Stop()
		}
	}
	stopAll()
	offSite := filepath.Join(t.TempDir(), "copy")
	cluster.Must(t, os.Remove(lost))
	cluster.Must(t, os.CopyFS(offSite, os.DirFS(folder)))
	restoreStopped := func(flags string) {
		for _, n := range c.Nodes() {
			c.shell(n, "replctl restore "+n.Dir+" --whole-cluster --force"+flags, 0)
		}
	}
	startAll := func() {
		for _, n := range c.Nodes() {
			cluster.Must(t, n.TryStart()) // a restored node answers only once the others run
		}
		for _, n := range c.Nodes() {
			cluster.Must(t, n.WaitReady(t.Context()))
		}
	}
	for _, restore := range []func(){
		func() {
			restoreStopped(" --latest")
			restoreStopped(target)
			startAll()
		},
		func() {
			startAll()
			c.WaitMeshed()
			c.restore(c.Node("a"), " --from file://"+offSite+target)
		},
		func() { // the nodes have a later history, which their start does not read
			restoreStopped(" --latest")
			startAll()
			c.WaitActive(0, waitLong)
			c.awaitArchived(c.active().Node)
			stopAll()
			restoreStopped(" --generation 1" + target)
			startAll()
		},
	} {
		cluster.Must(t, os.RemoveAll(folder))
		cluster.Must(t, os.CopyFS(folder, os.DirFS(offSite)))
		for _, n := range c.Nodes() {
			n.Wipe()
			c.putFileBack(n)
		}
		restore()
		c.WaitActive(0, waitLong)
		c.expectLogins(c.Cluster, agent)
		stopAll()
	}
}
