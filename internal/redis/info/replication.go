package info

import (
	"fmt"
	"net"
	"strings"
	"time"

	"repld/internal/redis/backend"
	"repld/wal"
)

// replID returns the replication ID of an epoch.
func (t *replyBuilder) replID(epoch wal.Epoch) string {
	return hex40(t.st.Cluster, t.st.Group, fmt.Sprint(epoch))
}

// replicaPriority translates failover.priority. Redis prefers the lowest number, starts at 100, and
// never promotes a replica with 0.
func replicaPriority(d backend.Details) int {
	if !d.Electable {
		return 0
	}
	return max(100-d.Priority, 1)
}

func (t *replyBuilder) replication() {
	t.linef("# Replication")
	if up, ok := t.SentinelUpstream(); ok {
		t.writeUpstreamFields(up)
	} else if t.st.Role == backend.RoleActive {
		t.linef("role:master")
		t.linef("connected_slaves:%d", len(t.st.Standbys))
		for i, b := range t.st.Standbys {
			state := "online"
			if b.State != backend.LinkConnected {
				state = "wait_bgsave"
			}
			t.linef("slave%d:ip=%s,port=%d,state=%s,offset=%d,lag=%d", i, b.Host, b.Port, state, b.Durable, t.secondsSince(b.LastAck))
		}
	} else {
		t.writeStandbyFields()
	}
	// Not listed as slaves: they do not count as copies and must not be promoted.
	for i, r := range t.Replicas.ReplicaStatuses() {
		t.linef("redis_replica%d:addr=%s,offset=%d", i, r.Addr, r.LSN)
	}
	d := t.details()
	t.linef("master_failover_state:%s", map[bool]string{false: "no-failover", true: "failover-in-progress"}[d.SwitchingOver])
	t.linef("master_replid:%s", t.replID(t.st.Epoch))
	previousID, previousEnd := strings.Repeat("0", 40), int64(-1)
	if d.PreviousEpoch != 0 {
		previousID, previousEnd = t.replID(d.PreviousEpoch), int64(d.EpochStart)
	}
	t.linef("master_replid2:%s", previousID)
	t.linef("master_repl_offset:%d", t.st.Committed)
	t.linef("second_repl_offset:%d", previousEnd)
	t.linef("repl_backlog_active:1")
	t.linef("repl_backlog_size:%d", d.LogBudget)
	t.linef("repl_backlog_first_byte_offset:%d", d.LogStart)
	t.linef("repl_backlog_histlen:%d", t.st.LogBytes)
}

func (t *replyBuilder) writeStandbyFields() {
	up := t.st.Link == backend.LinkConnected
	t.linef("role:slave")
	t.linef("master_host:%s", t.st.ActiveHost)
	t.linef("master_port:%d", t.st.ActivePort)
	t.linef("master_link_status:%s", map[bool]string{false: "down", true: "up"}[up])
	if up {
		t.linef("master_last_io_seconds_ago:%d", t.secondsSince(t.st.LastHeard))
	} else {
		t.linef("master_last_io_seconds_ago:-1")
	}
	t.linef("master_sync_in_progress:%d", oneIf(t.st.Link == backend.LinkSync))
	t.linef("slave_read_repl_offset:%d", t.st.Durable)
	t.linef("slave_repl_offset:%d", t.st.Applied)
	if !up {
		t.linef("master_link_down_since_seconds:%d", t.secondsSince(t.st.LastHeard))
	}
	t.linef("slave_priority:%d", replicaPriority(t.details()))
	t.linef("slave_read_only:1")
	t.linef("replica_announced:%d", oneIf((t.st.ReadsAllowed || t.c.Shared.ClusterMode()) && t.st.Mode == "hot"))
	t.linef("connected_slaves:0")
}

// writeUpstreamFields writes the fields that a Sentinel reads from a replica. A Sentinel promotes
// the replica with the lowest priority above 0.
func (t *replyBuilder) writeUpstreamFields(up backend.Upstream) {
	host, port, _ := net.SplitHostPort(up.Addr) // checked when the import began
	link, priority := "down", 0                 // a cut-over needs the source
	if up.Linked {
		link, priority = "up", 1
	}
	t.linef("role:slave")
	t.linef("master_host:%s", host)
	t.linef("master_port:%s", port)
	t.linef("master_link_status:%s", link)
	t.linef("slave_repl_offset:%d", up.Offset)
	t.linef("slave_priority:%d", priority)
	t.linef("slave_read_only:1")
	t.linef("connected_slaves:0")
}

// secondsSince returns the seconds elapsed since at, or -1 if at is zero.
func (t *replyBuilder) secondsSince(at time.Time) int64 {
	if at.IsZero() {
		return -1
	}
	return max(int64(t.now.Sub(at)/time.Second), 0)
}
