package info

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/cespare/xxhash/v2"

	"repld/internal/base/chunkpool"
	"repld/internal/base/membudget"
	"repld/internal/kv"
	"repld/internal/redis/acl"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/keyspace"
	"repld/internal/redis/psyncserver"
	"repld/internal/redis/pubsub"
	"repld/internal/redis/saves"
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
	Clients          func() []*Client
	Denials          *acl.Log
	Counters         *Counters
	Memory           *membudget.Budget
	Messages         *pubsub.Hub
	Tracking         *tracking.Table
	Replicas         *psyncserver.Hub
	TTLStats         *keyspace.TTLStats
	Saves            *saves.Saver // nil unless the node is in place of Redis
}

// replyBuilder builds the reply to INFO.
type replyBuilder struct {
	Sources
	text []byte
	c    *commands.Call
	st   *backend.Status
	now  time.Time
	// Each of these is computed once, if a section needs it.
	details    func() backend.Details
	clientSums func() clientSums
}

func (t *replyBuilder) linef(format string, args ...any) {
	t.text = append(fmt.Appendf(t.text, format, args...), "\r\n"...)
}

// usualLength is enough for the default sections.
const usualLength = 8 << 10

// executable is looked up once, as in Redis.
var executable = sync.OnceValues(os.Executable)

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
	t := &replyBuilder{c: c, Sources: f, st: f.Status, now: c.Now, text: chunkpool.Get(usualLength)}
	t.details = sync.OnceValue(f.Status.Local.Details)
	t.clientSums = sync.OnceValue(func() clientSums { return sumClients(f.Clients()) })
	for _, section := range sections {
		if all || def && !section.extra || slices.Contains(names, section.name) {
			if len(t.text) > 0 {
				t.linef("")
			}
			section.write(t)
		}
	}
	c.W.Verbatim("txt", string(t.text))
	chunkpool.Put(t.text)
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
	t.linef("arch_bits:%d", strconv.IntSize)
	t.linef("process_id:%d", os.Getpid())
	t.linef("run_id:%s", t.runID())
	t.linef("tcp_port:%d", t.Port)
	t.linef("server_time_usec:%d", t.now.UnixMicro())
	t.linef("uptime_in_seconds:%d", up)
	t.linef("uptime_in_days:%d", up/86400)
	t.linef("hz:10") // how often expired keys are looked for
	if path, err := executable(); err == nil {
		t.linef("executable:%s", path)
	}
}

// runID returns 40 hex digits, as clients expect. The value is stable as long as the node keeps its
// data directory.
func (t *replyBuilder) runID() string {
	return hex40(t.st.Cluster, t.st.Group, t.st.Node, t.st.Incarnation)
}

func hex40(parts ...string) string {
	text := strings.Join(parts, "\x00")
	h := func(salt string) uint64 { return xxhash.Sum64String(salt + text) }
	return fmt.Sprintf("%016x%016x%08x", h("a"), h("b"), uint32(h("c")))
}

func (t *replyBuilder) clients() {
	sums := t.clientSums()
	_, _, _, tracking := t.Tracking.Stats()
	t.linef("# Clients")
	t.linef("connected_clients:%d", sums.connected)
	t.linef("cluster_connections:0") // there is no cluster bus
	t.linef("maxclients:%d", t.MaxClients)
	t.linef("client_recent_max_input_buffer:%d", sums.maxInput)
	t.linef("client_recent_max_output_buffer:%d", sums.maxOutput)
	t.linef("blocked_clients:%d", sums.blocked)
	t.linef("tracking_clients:%d", tracking)
	t.linef("pubsub_clients:%d", sums.subscribed)
	t.linef("watching_clients:%d", sums.watching)
	t.linef("clients_in_timeout_table:%d", sums.withTimeout)
	t.linef("total_watched_keys:%d", t.details().WatchedKeys)
	t.linef("total_blocking_keys:%d", sums.blockingKeys)
	t.linef("total_blocking_keys_on_nokey:%d", sums.neededKeys)
}

func (t *replyBuilder) stats() {
	n, group := t.Counters.Read(t.c.Shared, 0, 0), t.Counters.sinceReset(t.details().Totals)
	t.linef("# Stats")
	t.linef("total_connections_received:%d", n.Connections)
	t.linef("total_commands_processed:%d", n.Commands)
	now := t.Counters.rates.sample(n, t.Started, t.now)
	t.linef("instantaneous_ops_per_sec:%.0f", now.ops)
	t.linef("total_net_input_bytes:%d", n.NetInput)
	t.linef("total_net_output_bytes:%d", n.NetOutput)
	t.linef("total_net_repl_input_bytes:%d", group.ReplicationInput)
	t.linef("total_net_repl_output_bytes:%d", group.ReplicationOutput)
	t.linef("instantaneous_input_kbps:%.2f", now.input/1024)
	t.linef("instantaneous_output_kbps:%.2f", now.output/1024)
	t.linef("rejected_connections:%d", n.Rejected)
	t.linef("sync_full:%d", t.Replicas.Syncs.Load()+group.FullSyncs)
	t.linef("sync_partial_ok:%d", group.PartialSyncs)
	t.linef("sync_partial_err:%d", group.FailedPartialSyncs)
	t.linef("expired_subkeys:%d", group.ExpiredFields)
	t.linef("expired_keys:%d", group.ExpiredKeys)
	t.linef("evicted_keys:%d", group.EvictedKeys)
	t.linef("evicted_clients:%d", t.Memory.Usage().Evictions)
	t.linef("keyspace_hits:%d", n.KeyspaceHits)
	t.linef("keyspace_misses:%d", n.KeyspaceMisses)
	scope := SubscriberScope(t.c.Shared.ClusterMode())
	t.linef("pubsub_channels:%d", t.Messages.CountNames(scope, pubsub.Channel))
	t.linef("pubsub_patterns:%d", t.Messages.CountNames(scope, pubsub.Pattern))
	t.linef("pubsubshard_channels:%d", t.Messages.CountNames(scope, pubsub.Shard))
	keys, items, prefixes, _ := t.Tracking.Stats()
	t.linef("tracking_total_keys:%d", keys)
	t.linef("tracking_total_items:%d", items)
	t.linef("tracking_total_prefixes:%d", prefixes)
	t.linef("total_error_replies:%d", n.Errors)
	t.linef("client_output_buffer_limit_disconnections:%d", n.WriteTimeouts)
	t.linef("acl_access_denied_auth:%d", t.Denials.Denied(acl.ReasonAuth))
	t.linef("acl_access_denied_cmd:%d", t.Denials.Denied(acl.ReasonCommand))
	t.linef("acl_access_denied_key:%d", t.Denials.Denied(acl.ReasonKey))
	t.linef("acl_access_denied_channel:%d", t.Denials.Denied(acl.ReasonChannel))
}

func (t *replyBuilder) cpu() {
	user, system := cpuTimes(syscall.RUSAGE_SELF)
	hooksUser, hooksSystem := cpuTimes(syscall.RUSAGE_CHILDREN)
	t.linef("# CPU")
	t.linef("used_cpu_sys:%.6f", system.Seconds())
	t.linef("used_cpu_user:%.6f", user.Seconds())
	t.linef("used_cpu_sys_children:%.6f", hooksSystem.Seconds())
	t.linef("used_cpu_user_children:%.6f", hooksUser.Seconds())
}

func (t *replyBuilder) modules() {
	t.linef("# Modules")
	for _, m := range t.c.Shared.EnabledModules() {
		t.linef("module:name=%s,ver=%d,api=1,filters=0,usedby=[],using=[],options=[]", m.Name, m.Version)
	}
}

func (t *replyBuilder) errorstats() {
	t.linef("# Errorstats")
	t.Counters.ErrorKinds.each(func(code string, count uint64) { t.linef("errorstat_%s:count=%d", code, count) })
}

func (t *replyBuilder) cluster() {
	t.linef("# Cluster")
	t.linef("cluster_enabled:%d", oneIf(t.c.Shared.ClusterMode()))
}

// keyspace writes the key count of each database. If the state is unavailable, the section is
// empty, as in an empty Redis.
func (t *replyBuilder) keyspace() {
	t.linef("# Keyspace")
	counts, err := keyCounts(t.c, t.st.Local)
	if err != nil {
		return
	}
	expiring := t.TTLStats.Get()
	for db, n := range counts {
		if n > 0 {
			t.linef("db%d:keys=%d,expires=%d,avg_ttl=%.0f", db, n, min(n, expiring[db].Keys), max(0, expiring[db].Mean-float64(t.c.NowMs)))
		}
	}
}

// keyCounts returns the number of keys in each database, as the transaction or script of c sees
// them, or else on this node. It needs neither a lease nor the permission to read on a standby.
func keyCounts(c *commands.Call, node backend.Inspector) (counts [kv.Databases]int64, err error) {
	v := c.View
	if v == nil {
		local, err := node.LocalView(c.Now)
		if err != nil {
			return counts, err
		}
		defer local.Close()
		v = local
	}
	defer v.SelectDB(c.DB)
	for db := 0; db < kv.Databases && err == nil; db++ {
		v.SelectDB(db)
		counts[db], err = v.Len()
	}
	return counts, err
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
	if l := t.st.StandbyLease; l.State != "" {
		t.linef("standby_lease:%s", l.State)
		t.linef("standby_local_reads:%d", l.Local)
		t.linef("standby_forwarded_reads:%d", l.Forwarded)
	}
	t.linef("unknown_outcomes:%d", t.Counters.Unknown.Load())
	t.linef("panics:%d", t.Counters.Panics.Load())
	for _, p := range t.Counters.phasesSinceReset(t.st) {
		t.linef("write_%s:count=%.0f,usec=%d,p50_usec=%d,p99_usec=%d",
			p.Name, p.Buckets.Total(), p.Sum.Microseconds(),
			p.Buckets.Quantile(0.50).Microseconds(), p.Buckets.Quantile(0.99).Microseconds())
	}
}

func (t *replyBuilder) commandstats() {
	t.linef("# Commandstats")
	t.c.Shared.Table.Each(func(c *commands.Command) {
		calls, rejected := c.Stats.Calls(), c.Stats.Rejected.Load()
		if calls+rejected == 0 {
			return
		}
		usec := c.Stats.Latencies().TotalNanos / 1000
		t.linef("cmdstat_%s:calls=%d,usec=%d,usec_per_call=%.2f,rejected_calls=%d,failed_calls=%d", c.Full, calls, usec,
			float64(usec)/float64(max(calls, 1)), rejected, c.Stats.Failed.Load())
	})
}

func (t *replyBuilder) latencystats() {
	t.linef("# Latencystats")
	t.c.Shared.Table.Each(func(c *commands.Command) {
		if c.Stats.Calls() > 0 {
			n := c.Stats.Latencies()
			t.linef("latency_percentiles_usec_%s:p50=%.3f,p99=%.3f,p99.9=%.3f", c.Full, n.Quantile(0.5), n.Quantile(0.99), n.Quantile(0.999))
		}
	})
}
