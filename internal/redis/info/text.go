package info

import (
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/procfs"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/keyspace"
	"repld/internal/redis/psyncserver"
	"repld/internal/redis/pubsub"
	"repld/internal/redis/tracking"
)

// sections lists the INFO sections in output order. The extra sections are included only if
// requested by name or with "all".
var sections = []struct {
	name  string
	extra bool
	write func(*replyBuilder)
}{
	{"server", false, (*replyBuilder).server},
	{"clients", false, (*replyBuilder).clients},
	{"memory", false, (*replyBuilder).memory},
	{"persistence", false, (*replyBuilder).persistence},
	{"stats", false, (*replyBuilder).stats},
	{"replication", false, (*replyBuilder).replication},
	{"cpu", false, (*replyBuilder).cpu},
	{"modules", false, (*replyBuilder).modules},
	{"errorstats", false, (*replyBuilder).errorstats},
	{"cluster", false, (*replyBuilder).cluster},
	{"keyspace", false, (*replyBuilder).keyspace},
	{"repld", false, (*replyBuilder).repld},
	{"commandstats", true, (*replyBuilder).commandstats},
	{"latencystats", true, (*replyBuilder).latencystats},
}

// Sources holds the server components from which INFO gets its data.
type Sources struct {
	Version          string // of Redis
	Started          time.Time
	Port             int
	MaxClients       int64
	Status           *backend.Status
	SentinelUpstream func() (backend.Upstream, bool)
	Stats            func() Stats
	Counters         *Counters
	Messages         *pubsub.Hub
	Tracking         *tracking.Table
	Replicas         *psyncserver.Hub
	TTLStats         *keyspace.TTLStats
}

// replyBuilder builds the reply to INFO.
type replyBuilder struct {
	strings.Builder
	Sources
	c   *commands.Call
	st  *backend.Status
	now time.Time
}

func (t *replyBuilder) linef(format string, args ...any) { fmt.Fprintf(t, format+"\r\n", args...) }

// WriteReply implements INFO [section ...]. It writes the fields that clients, redis_exporter and
// its dashboards read. Redis fields that have no meaning here are omitted rather than invented.
func WriteReply(c *commands.Call, f Sources) error {
	all, def := false, len(c.Args) == 1
	var names []string
	for i := 1; i < len(c.Args); i++ {
		switch name := c.LowerArg(i); name {
		case "all", "everything":
			all = true
		case "default":
			def = true
		default:
			names = append(names, name)
		}
	}
	t := &replyBuilder{c: c, Sources: f, st: f.Status, now: c.Now}
	for _, section := range sections {
		if all || def && !section.extra || slices.Contains(names, section.name) {
			if t.Len() > 0 {
				t.WriteString("\r\n")
			}
			section.write(t)
		}
	}
	c.W.Verbatim("txt", t.String())
	return nil
}

func (t *replyBuilder) server() {
	up := int64(t.now.Sub(t.Started) / time.Second)
	t.linef("# Server")
	t.linef("redis_version:%s", t.Version)
	t.linef("redis_git_sha1:00000000")
	t.linef("redis_git_dirty:0")
	t.linef("redis_build_id:repld-%s", t.st.Version)
	t.linef("redis_mode:%s", ServerMode(t.c.Shared.ClusterMode()))
	t.linef("os:%s %s", runtime.GOOS, runtime.GOARCH)
	t.linef("arch_bits:64")
	t.linef("process_id:%d", os.Getpid())
	t.linef("run_id:%s", t.runID())
	t.linef("tcp_port:%d", t.Port)
	t.linef("server_time_usec:%d", t.now.UnixMicro())
	t.linef("uptime_in_seconds:%d", up)
	t.linef("uptime_in_days:%d", up/86400)
	t.linef("hz:10")
}

// runID returns 40 hex digits, as clients expect. The value is stable as long as the node keeps its
// data directory.
func (t *replyBuilder) runID() string {
	return hex40(t.st.Cluster, t.st.Group, t.st.Node, t.st.Incarnation)
}

// replID returns the replication ID, which changes with every promotion.
func (t *replyBuilder) replID() string {
	return hex40(t.st.Cluster, t.st.Group, fmt.Sprint(t.st.Epoch))
}

func hex40(parts ...string) string {
	text := strings.Join(parts, "\x00")
	h := func(salt string) uint64 { return xxhash.Sum64String(salt + text) }
	return fmt.Sprintf("%016x%016x%08x", h("a"), h("b"), uint32(h("c")))
}

func (t *replyBuilder) clients() {
	t.linef("# Clients")
	t.linef("connected_clients:%d", t.Stats().Clients)
	t.linef("cluster_connections:0")
	t.linef("maxclients:%d", t.MaxClients)
	t.linef("blocked_clients:%d", t.Stats().Blocked)
	t.linef("tracking_clients:%d", t.trackingClients())
	t.linef("clients_in_timeout_table:0")
}

// residentMemory returns the current and peak resident set size in bytes, of which the Go heap is
// the smaller part. It returns 0 if /proc is unavailable.
func residentMemory() (now, peak uint64) {
	p, err := procfs.Self()
	if err != nil {
		return 0, 0
	}
	s, err := p.NewStatus()
	if err != nil {
		return 0, 0
	}
	return s.VmRSS, s.VmHWM
}

func (t *replyBuilder) memory() {
	used, peak := residentMemory()
	t.linef("# Memory")
	t.linef("used_memory:%d", used)
	t.linef("used_memory_human:%.2fM", float64(used)/(1<<20))
	t.linef("used_memory_rss:%d", used)
	t.linef("used_memory_rss_human:%.2fM", float64(used)/(1<<20))
	t.linef("used_memory_peak:%d", peak)
	t.linef("used_memory_peak_human:%.2fM", float64(peak)/(1<<20))
	t.linef("used_memory_dataset:%d", t.st.DiskBytes) // the dataset is on disk
	t.linef("total_system_memory:%d", totalMemory())
	t.linef("used_memory_lua:0") // Lua shares the Go heap
	t.linef("used_memory_scripts:0")
	t.linef("number_of_cached_scripts:%d", t.c.Shared.Scripts.CachedCount())
	t.linef("maxmemory:0")
	t.linef("maxmemory_human:0B")
	t.linef("maxmemory_policy:noeviction")
	t.linef("mem_fragmentation_ratio:1.00")
	t.linef("mem_allocator:go")
}

func (t *replyBuilder) persistence() {
	loading := 0
	if t.st.Loading {
		loading = 1
	}
	t.linef("# Persistence")
	t.linef("loading:%d", loading)
	t.linef("async_loading:0")
	t.linef("rdb_changes_since_last_save:0")
	t.linef("rdb_bgsave_in_progress:0")
	t.linef("rdb_last_save_time:%d", t.now.Unix()) // nothing is acknowledged before it is on disk
	t.linef("rdb_last_bgsave_time_sec:-1")
	t.linef("rdb_current_bgsave_time_sec:-1")
	t.linef("rdb_last_bgsave_status:ok")
	t.linef("aof_enabled:1")
	t.linef("aof_rewrite_in_progress:0")
	t.linef("aof_last_bgrewrite_status:ok")
	t.linef("aof_last_write_status:ok")
	t.linef("aof_current_size:%d", t.st.LogBytes)
}

func (t *replyBuilder) stats() {
	n := t.Stats()
	t.linef("# Stats")
	t.linef("total_connections_received:%d", n.Connections)
	t.linef("total_commands_processed:%d", n.Commands)
	now := t.Counters.rates.sample(n, t.now)
	t.linef("instantaneous_ops_per_sec:%.0f", now.ops)
	t.linef("total_net_input_bytes:%d", n.NetInput)
	t.linef("total_net_output_bytes:%d", n.NetOutput)
	t.linef("instantaneous_input_kbps:%.2f", now.input/1024)
	t.linef("instantaneous_output_kbps:%.2f", now.output/1024)
	t.linef("rejected_connections:%d", n.Rejected)
	t.linef("sync_full:%d", t.Replicas.Syncs.Load())
	t.linef("sync_partial_ok:0")
	t.linef("sync_partial_err:0")
	t.linef("expired_keys:%d", t.st.ExpiredKeys)
	t.linef("evicted_keys:%d", t.st.EvictedKeys)
	t.linef("keyspace_hits:%d", n.KeyspaceHits)
	t.linef("keyspace_misses:%d", n.KeyspaceMisses)
	t.linef("pubsub_channels:%d", len(t.Messages.SubscribedNames(pubsub.Channel)))
	t.linef("pubsub_patterns:%d", len(t.Messages.SubscribedNames(pubsub.Pattern)))
	keys, items, prefixes, _ := t.Tracking.Stats()
	t.linef("tracking_total_keys:%d", keys)
	t.linef("tracking_total_items:%d", items)
	t.linef("tracking_total_prefixes:%d", prefixes)
	t.linef("total_error_replies:%d", n.Errors)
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
	t.linef("master_failover_state:%s", map[bool]string{false: "no-failover", true: "failover-in-progress"}[t.st.SwitchingOver])
	t.linef("master_replid:%s", t.replID())
	t.linef("master_replid2:%s", strings.Repeat("0", 40))
	t.linef("master_repl_offset:%d", t.st.Committed)
	t.linef("second_repl_offset:-1")
	t.linef("repl_backlog_active:1")
	t.linef("repl_backlog_size:%d", t.st.LogBytes)
	t.linef("repl_backlog_first_byte_offset:0")
	t.linef("repl_backlog_histlen:%d", t.st.LogBytes)
}

func (t *replyBuilder) writeStandbyFields() {
	up := t.st.Link == backend.LinkConnected
	t.linef("role:slave")
	t.linef("master_host:%s", t.st.ActiveHost)
	t.linef("master_port:%d", t.st.ActivePort)
	t.linef("master_link_status:%s", map[bool]string{false: "down", true: "up"}[up])
	t.linef("master_last_io_seconds_ago:%d", t.secondsSince(t.st.LastHeard))
	t.linef("master_sync_in_progress:%d", map[bool]int{true: 1}[t.st.Link == backend.LinkSync])
	t.linef("slave_read_repl_offset:%d", t.st.Durable)
	t.linef("slave_repl_offset:%d", t.st.Applied)
	if !up {
		t.linef("master_link_down_since_seconds:%d", t.secondsSince(t.st.LinkSince))
	}
	t.linef("slave_priority:100")
	t.linef("slave_read_only:1")
	t.linef("replica_announced:1")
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

func (t *replyBuilder) cpu() {
	user, system := cpuTimes()
	t.linef("# CPU")
	t.linef("used_cpu_sys:%.6f", system.Seconds())
	t.linef("used_cpu_user:%.6f", user.Seconds())
	t.linef("used_cpu_sys_children:0.000000")
	t.linef("used_cpu_user_children:0.000000")
}

func (t *replyBuilder) modules() { t.linef("# Modules") }

func (t *replyBuilder) errorstats() {
	t.linef("# Errorstats")
	t.Counters.ErrorKinds.each(func(code string, count uint64) { t.linef("errorstat_%s:count=%d", code, count) })
}

func (t *replyBuilder) cluster() {
	t.linef("# Cluster")
	enabled := 0
	if t.c.Shared.ClusterMode() {
		enabled = 1
	}
	t.linef("cluster_enabled:%d", enabled)
}

// keyspace writes the key count of each database. If the state is unavailable, the section is
// empty, as in an empty Redis.
func (t *replyBuilder) keyspace() {
	t.linef("# Keyspace")
	if t.c.View == nil {
		if t.c.Host.OpenView(false) != nil {
			return
		}
		defer func() { t.c.View = nil }()
	}
	defer t.c.View.SelectDB(t.c.DB)
	expiring := t.TTLStats.Get()
	for db := range kv.Databases {
		t.c.View.SelectDB(db)
		if n, err := t.c.View.Len(); err == nil && n > 0 {
			t.linef("db%d:keys=%d,expires=%d,avg_ttl=%.0f", db, n, min(n, expiring[db].Keys), max(0, expiring[db].Mean-float64(t.c.NowMs)))
		}
	}
}

func (t *replyBuilder) repld() {
	t.linef("# Repld")
	t.linef("repld_version:%s", t.st.Version)
	t.linef("cluster:%s", t.st.Cluster)
	t.linef("group:%s", t.st.Group)
	t.linef("node:%s", t.st.Node)
	t.linef("repld_role:%s", t.st.Role)
	t.linef("repld_mode:%s", t.st.Mode)
	t.linef("epoch:%d", t.st.Epoch)
	t.linef("active:%s", t.st.Active)
	t.linef("sync_set:%s", t.st.Sync)
	t.linef("durable_lsn:%d", t.st.Durable)
	t.linef("committed_lsn:%d", t.st.Committed)
	t.linef("applied_lsn:%d", t.st.Applied)
	t.linef("state_bytes:%d", t.st.DiskBytes)
	t.linef("log_bytes:%d", t.st.LogBytes)
	t.writeSizeLimit()
	t.linef("unknown_outcomes:%d", t.Stats().UnknownOutcomes)
	t.linef("panics:%d", t.Stats().Panics)
	if t.st.Phases != nil {
		for _, p := range t.st.Phases() {
			t.linef("write_%s:count=%d,usec=%d,p50_usec=%d,p99_usec=%d", p.Name, p.Count, p.Sum.Microseconds(), p.P50.Microseconds(), p.P99.Microseconds())
		}
	}
}

func (t *replyBuilder) commandstats() {
	t.linef("# Commandstats")
	t.c.Shared.Table.Each(func(c *commands.Command) {
		calls, rejected := c.Stats.Calls.Load(), c.Stats.Rejected.Load()
		if calls+rejected == 0 {
			return
		}
		usec := c.Stats.Nanos.TotalNanos() / 1000
		t.linef("cmdstat_%s:calls=%d,usec=%d,usec_per_call=%.2f,rejected_calls=%d,failed_calls=%d", c.Full, calls, usec,
			float64(usec)/float64(max(calls, 1)), rejected, c.Stats.Failed.Load())
	})
}

func (t *replyBuilder) latencystats() {
	t.linef("# Latencystats")
	t.c.Shared.Table.Each(func(c *commands.Command) {
		if c.Stats.Calls.Load() > 0 {
			n := &c.Stats.Nanos
			t.linef("latency_percentiles_usec_%s:p50=%.3f,p99=%.3f,p99.9=%.3f", c.Full, n.Quantile(0.5), n.Quantile(0.99), n.Quantile(0.999))
		}
	})
}

// trackingClients returns the number of clients with CLIENT TRACKING enabled.
func (t *replyBuilder) trackingClients() int {
	_, _, _, clients := t.Tracking.Stats()
	return clients
}
