//go:build integration

package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/test/support/faultfs"
)

// No node can take over while the shared token directory rejects writes. Status and drill report
// that until it is writable again (R18).
func TestTokenDirectoryReadOnly(t *testing.T) {
	realClocks(t) // needed by the drill
	shared := faultfs.NewDisk()
	requireNoError(t, shared.MkdirAll("token", 0o700))
	c := newCluster(t, 1, func(_ string, o *Options) {
		withAutoFailover(o)
		store, err := failover.OpenFileStore(failover.FileStoreOptions{FS: shared, Dir: "token", Shared: true})
		requireNoError(t, err)
		o.Token, o.CloseToken = store, store.Close
		o.Heartbeat.Suspect = 4 * time.Second // keep a busy machine from causing a failover
		o.Objectives.RTO = time.Minute
	}, "a", "b", "c")
	c.start()
	active := c.waitElected(0)
	standbys := c.others(active)
	ask := func() admin.ClusterStatus { return c.nodes[active].Status(t.Context(), false) }
	waitSuccessors(t, ask, standbys...)

	shared.SetCapacity(1)
	const why = "could not write the token"
	until(t, func() error {
		if said := strings.Join(ask().Alarms, "\n"); !strings.Contains(said, why) {
			return fmt.Errorf("status says %q", said)
		}
		if r, err := c.nodes[standbys[0]].runDrill(t); err != nil || r.OK || !strings.Contains(strings.Join(r.Missed, "\n"), why) {
			return fmt.Errorf("the drill says %+v, %v", r, err)
		}
		return nil
	})
	shared.SetCapacity(1 << 30)
	waitSuccessors(t, ask, standbys...)
}
