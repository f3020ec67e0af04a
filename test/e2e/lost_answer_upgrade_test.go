//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
)

// R21: below state version 6, an active of 0.9.0 saves no replies to reads. If its answer to a
// mixed pipeline is lost, an upgraded standby gives each write its true reply. It does not repeat a
// read that would then see a later write.
func TestLostAnswerOfUnfinalizedActive(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(a, b, c *cluster.Node){
		"the link breaks": func(a, b, c *cluster.Node) {
			b.Pause()
			awaitDisconnected(t, a, "b")
			c.Resume()
			b.Resume()
		},
		"the active dies": func(a, b, c *cluster.Node) {
			a.Kill()
			c.Resume()
			_, err := b.Promote(admin.PromoteRequest{Sync: new(1)})
			cluster.Must(t, err)
		},
	} {
		a, b, c := startUnfinalized(t)
		before, err := b.Status()
		cluster.Must(t, err)
		c.Pause() // so the writes cannot commit yet
		replies := make(chan []redis.Cmder, 1)
		go func() {
			// Each command has its own error.
			all, _ := b.Redis().Pipelined(t.Context(), func(p redis.Pipeliner) error {
				for _, command := range []string{"GET", "INCR", "GET", "INCR", "GET"} {
					p.Do(t.Context(), command, "n")
				}
				return nil
			})
			replies <- all
		}()
		cluster.Until(t, waitLong, func() error {
			now, err := b.Status()
			if err == nil && now.Durable.LSN == before.Durable.LSN {
				err = errors.New("b has received no write")
			}
			return err
		})
		lose(a, b, c)
		unknown := 0
		for i, reply := range <-replies {
			got, err := reply.(*redis.Cmd).Result()
			if isRead := i%2 == 0; isRead && strings.HasPrefix(fmt.Sprint(err), "UNKNOWN") {
				unknown++
			} else if want := fmt.Sprint((i + 1) / 2); fmt.Sprint(got) != want {
				t.Errorf("%s: command %d gets %v, %v; want %s", name, i, got, err, want)
			}
		}
		if unknown == 0 {
			t.Errorf("%s: no reply was lost", name)
		}
		wantReply(t, b, "2", "GET", "n")
	}
}

// startUnfinalized returns an active of 0.9.0 with an old state version, which needs both standbys.
// Only b is upgraded.
func startUnfinalized(t *testing.T) (a, b, c *cluster.Node) {
	all := cluster.Processes(t, cluster.Spec{
		Nodes: cluster.Hot("a", "b", "c"), K: 2, Forward: true, Commit: time.Minute,
	})
	for _, n := range all.Nodes() {
		n.Kill()
		n.Wipe()
	}
	a, b, c = all.Node("a"), all.Node("b"), all.Node("c")
	old := cluster.Released(t, cluster.LastRelease)
	a.Upgrade(old)
	c.Upgrade(old)
	// That release chooses version 1 for a first write before the standbys have connected.
	a.Start()
	_, err := a.Promote(admin.PromoteRequest{Sync: new(0), Bootstrap: true})
	cluster.Must(t, err)
	wantReply(t, a, "OK", "SET", "n", "0")
	a.Restart()
	b.Start()
	c.Start()
	all.WaitMeshed()
	_, err = a.Promote(admin.PromoteRequest{Sync: new(2)})
	cluster.Must(t, err)
	b.WaitCaughtUp(a, waitLong)
	c.WaitCaughtUp(a, waitLong)
	wantReply(t, b, "0", "GET", "n")
	status, err := a.Status()
	if err != nil || status.Format.Version >= status.Format.Latest {
		t.Fatalf("the state is not old: %+v, %v", status.Format, err)
	}
	return a, b, c
}

func awaitDisconnected(t *testing.T, n *cluster.Node, peer string) {
	cluster.Until(t, waitLong, func() error {
		status, err := n.Status()
		isPeer := func(s admin.Standby) bool { return s.Node == peer && s.State != "down" }
		if err == nil && slices.ContainsFunc(status.Standbys, isPeer) {
			err = fmt.Errorf("%s is still connected to %s", n.Name, peer)
		}
		return err
	})
}
