//go:build e2e

package clients

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"repld/test/support/cluster"
	"repld/test/support/sharded"
)

// TestReplicaReads runs cluster clients that read from replicas and scan all shards, over a
// switchover and a kill of an active. The standbys have no client.standby_reads. Client
// certificates are off, because valkey-glide's Node.js API has none.
//
// Faults: P1 (SIGKILL of the active under cluster clients that read from replicas)
func TestReplicaReads(t *testing.T) {
	programs := map[string][]string{}
	if argv := npm(t, "replica-reads.cjs"); argv != nil {
		programs["ioredis"], programs["valkey-glide"] = argv, argv
	}
	if installed(t, interpreter, "-c", "import redis.cluster") {
		programs["redis-py"] = []string{interpreter, "py/redispy_replica_reads.py"}
	}
	c := sharded.Start(t, sharded.Spec{Shards: 2, Suspect: cluster.LenientSuspect, NoClientCertificates: true})
	app, group := c.Client("app"), c.Groups[0]
	for i := range 32 {
		key := fmt.Sprint("fixed:", i)
		cluster.Must(t, app.Set(t.Context(), key, key, 0).Err())
	}
	setCredentials(t, c.User("app"))
	all := counters{}
	for name, argv := range programs {
		all[name] = new(counter)
		startProgram(t, c.Dir, name, slices.Concat(argv, []string{name, group.Key(name)}, group.Seeds()), all[name].read)
	}
	all.progress(t, "the start")

	// The standbys answer the reads, and redirect none.
	operator, err := c.Operator()
	cluster.Must(t, err)
	endpoint := c.RunningNode(group.Active()).OverTLS(c.User("app"))
	endpoint.User.Name, endpoint.User.Password = operator.Name, operator.Password
	standby := c.Connect(endpoint)
	stats := func() string { return standby.Info(t.Context(), "commandstats").Val() }
	cluster.Until(t, limit, func() error {
		_, line, _ := strings.Cut(stats(), "cmdstat_get:")
		if line, _, _ = strings.Cut(line, "\n"); !strings.Contains(line, "rejected_calls=0,") {
			return fmt.Errorf("GET on a standby: %q", line)
		}
		return nil
	})

	group.Switchover(c.RunningNode(group.Active()))
	all.progress(t, "a switchover")
	c.WaitHealthy()
	group.Active().Kill()
	all.progress(t, "a kill of the active")
	for name, acked := range all.report(t) {
		if got, err := app.Get(t.Context(), group.Key(name)).Int64(); err != nil || got < acked {
			t.Errorf("%s has %d acknowledged increments, but the counter is %d (%v)", name, acked, got, err)
		}
	}
}
