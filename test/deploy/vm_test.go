//go:build e2e

package deploy

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"repld/test/support/qemu"
	"repld/test/support/testenv"
)

// guestInterval is the time between two commands of a client. Emulated guests are slow.
const guestInterval = time.Second

// withGuests boots guests that have the package, and calls body.
func withGuests(t *testing.T, names []string, body func(*testing.T, []*qemu.Guest)) {
	image := testenv.OptIn(t, "TEST_VM", "the directory of the guests' image, as make test-vm does")
	need(t, "qemu-system-x86_64", "qemu-img", "faketime")
	t.Parallel()
	isolated(t, "tap devices", "ip tuntap add probe mode tap", func(t *testing.T) {
		patience = qemu.Patience
		logging.Disable() // failed connections are expected
		guests := qemu.Start(t, image, names...).Guests
		defer func() {
			for _, g := range guests {
				if t.Failed() {
					out, _ := g.Try("journalctl -n 100; tail -n 30 /var/log/repld.log; crm_mon -1")
					t.Logf("guest %s:\n%s", g.Name, out)
				}
			}
		}()
		body(t, guests)
	})
}

// selectedFault reports whether to cause a fault. The variable FAULT selects a single one.
func selectedFault(name string) bool { return slices.Contains([]string{"", name}, os.Getenv("FAULT")) }

// installFolder copies a node's folder from replctl init to a guest.
func installFolder(t *testing.T, g *qemu.Guest, folder string) {
	files := run(t, "sh", "-c", `tar -C "$0" -cz . | base64 -w 0`, folder)
	g.Run("base64 -d <<<" + files + " | tar -C /etc/repld -xz; chown -R repld: /etc/repld")
}

// guestOptions is like [appOptions], with timeouts for emulated guests.
func guestOptions(t *testing.T, dir string, addrs ...string) *redis.UniversalOptions {
	o := appOptions(t, dir)
	o.Addrs = addrs
	o.Dialer = nil
	o.DialTimeout = 45 * time.Second
	o.ReadTimeout = 45 * time.Second
	o.MaxRetries = -1
	return o
}

// guestCluster is three data nodes under systemd, with a writer, and a reader on each node.
type guestCluster struct {
	t       *testing.T
	dir     string // of replctl init
	guests  []*qemu.Guest
	writer  *writer
	readers map[*qemu.Guest]*reader
}

// TestVMFailover does to the active what a hypervisor can do (R1).
func TestVMFailover(t *testing.T) {
	withGuests(t, []string{"a", "b", "c"}, func(t *testing.T, guests []*qemu.Guest) {
		c := startGuestCluster(t, guests)
		c.verify("the start")
		for _, fault := range []struct {
			name  string
			cause func(active *qemu.Guest)
		}{
			{"reset", c.reset},
			{"pause", c.pause},
			{"migration", (*qemu.Guest).Migrate},
			{"revert", c.revert},
			{"blackout", c.blackout},
		} {
			if selectedFault(fault.name) {
				fault.cause(c.awaitActive(nil))
				c.verify("the " + fault.name)
			}
		}
	})
}

// startGuestCluster follows the manual. The timeouts are about four times their defaults.
func startGuestCluster(t *testing.T, guests []*qemu.Guest) *guestCluster {
	c := &guestCluster{t: t, dir: t.TempDir(), guests: guests, readers: map[*qemu.Guest]*reader{}}
	shell(t, c.dir, `replctl init shop a=10.77.0.1 b=10.77.0.2 c=10.77.0.3 --forward-port 6380
		sed -i '/^failover:/d' shop/?/repld.yml
		tee -a shop/?/repld.yml <<-END
			sync: {policy: block}
			heartbeat: {interval: 400ms, suspect: 2s, epochs: 1s, pause: 1600ms}
			failover: {mode: automatic, lease: 2s, step_down: 20s, backoff: 0s}
			limits: {stall: 20s}
		END`)
	sentinel := guestOptions(t, c.dir)
	sentinel.MasterName = "shop"
	for _, g := range guests {
		installFolder(t, g, c.dir+"/shop/"+g.Name)
		g.Run("systemctl enable --no-reload repld; sync; systemctl start --no-block repld")
		sentinel.Addrs = append(sentinel.Addrs, g.IP+":26379")
	}
	c.awaitActive(nil)
	c.writer = startWriter(t, redis.NewUniversalClient(sentinel), guestInterval)
	c.writer.unsharded = true
	for _, g := range guests {
		forwarding := redis.NewUniversalClient(guestOptions(t, c.dir, g.IP+":6380"))
		c.readers[g] = startReader(t, forwarding, c.writer, 4*guestInterval)
	}
	return c
}

// direct returns the options for a port that does not forward.
func (c *guestCluster) direct(g *qemu.Guest) *redis.UniversalOptions {
	return guestOptions(c.t, c.dir, g.IP+":6379")
}

// awaitActive returns the active, once that is not old.
func (c *guestCluster) awaitActive(old *qemu.Guest) (active *qemu.Guest) {
	qemu.Await(c.t, func() (err error) {
		for _, active = range c.guests {
			if active == old {
				continue
			}
			client := redis.NewUniversalClient(c.direct(active))
			err = client.Set(c.t.Context(), "active", active.Name, 0).Err()
			_ = client.Close()
			if err == nil {
				break
			}
		}
		return err
	})
	return active
}

// verify waits for a healthy cluster, checks all writes and reads, and compares the copies.
func (c *guestCluster) verify(after string) {
	for _, g := range c.guests {
		g.Await("test -S /run/repld/admin.sock; replctl wait --timeout 1m")
	}
	c.writer.verify(c.t, after)
	for _, g := range c.guests {
		c.readers[g].verify(c.t, g.Name)
	}
	active := c.awaitActive(nil)
	active.Run("replctl verify")
	c.t.Logf("the copies are equal, and %s is the active", active.Name)
}

func (c *guestCluster) reset(active *qemu.Guest) {
	active.Reset()
	c.awaitActive(active)
	c.writer.verify(c.t, "the loss of "+active.Name)
}

// pause resumes the active after a failover, where only clients reach it. By its clocks, its lease
// is still valid.
func (c *guestCluster) pause(old *qemu.Guest) {
	ctx := c.t.Context()
	o := c.direct(old)
	o.ReadTimeout = patience
	// Unanswered keepalives would end the connection during the pause.
	o.Dialer = (&tls.Dialer{NetDialer: &net.Dialer{KeepAlive: -1}, Config: o.TLSConfig}).DialContext
	client := redis.NewUniversalClient(o)
	defer client.Close()
	until(c.t, func() error { return client.Set(ctx, "active", old.Name, 0).Err() })
	old.Cut() // first, or news of the failover would wait in its queue
	old.Pause()
	c.awaitActive(old)
	c.writer.verify(c.t, "the failover from "+old.Name)
	old.Resume()
	for _, reply := range []redis.Cmder{client.Get(ctx, "active"), client.Set(ctx, "deposed", 1, 0)} {
		c.t.Logf("the deposed active: %v", reply)
		if _, refused := errors.AsType[redis.Error](reply.Err()); !refused || reply.Err() == redis.Nil {
			c.t.Error("want a refusal")
		}
	}
	old.Connect()
	old.CorrectClock()
}

// revert makes the active forget acknowledged writes, and then reseeds it as histories.md asks.
// Until then, that page allows stale reads, which the other nodes may forward.
func (c *guestCluster) revert(active *qemu.Guest) {
	active.Run("journalctl -n 1 --cursor-file /run/cursor")
	active.Snapshot()
	active.CorrectClock()
	if c.awaitActive(nil) != active { // a slow snapshot is a long pause
		c.t.Log("the snapshot has caused a failover, which its guest will forget")
	}
	c.writer.verify(c.t, "the snapshot of "+active.Name)
	active.Revert()
	c.t.Log(active.Await("journalctl -u repld -o cat --cursor-file /run/cursor | grep -E 'rolled back|old=active'"))
	c.awaitActive(active)
	c.writer.verify(c.t, "the rollback of "+active.Name)
	active.CorrectClock()
	active.Run(documented(c.t, "repair.md", "Start with an empty directory"))
	for g, r := range c.readers {
		c.t.Logf("%s has served %d stale reads", g.Name, r.stale.Swap(0))
	}
}

// blackout stops all guests before any can react, and then takes their power.
func (c *guestCluster) blackout(*qemu.Guest) {
	for _, step := range []func(*qemu.Guest){(*qemu.Guest).Pause, (*qemu.Guest).PowerOff, (*qemu.Guest).PowerOn} {
		for _, g := range c.guests {
			step(g)
		}
	}
}
