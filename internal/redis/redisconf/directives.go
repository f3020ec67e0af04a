package redisconf

import (
	"path"
	"slices"
	"strings"
)

// This file lists the directives that the translator does not take.

const unknownDirective = "unknown directive: correct or remove it; repld's own settings go " +
	"into REPLD_… variables or the file in REPLD_CONFIG"

// matchesName reports whether one of the glob patterns, separated by white space, matches name.
func matchesName(patterns, name string) bool {
	return slices.ContainsFunc(strings.Fields(patterns), func(pattern string) bool {
		ok, _ := path.Match(pattern, name)
		return ok
	})
}

// off lists the values that turn a feature off.
var off = []string{"", "no", "0"}

// unsupported lists the directives that are refused, unless their value describes what repld does
// anyway. The first match counts, and takes precedence over internals.
var unsupported = []struct {
	names       string
	accepted    []string
	alternative string
}{
	{"replicaof slaveof", []string{"", "no one"},
		"add a standby with replctl init --redis-server, or follow a Redis with replctl import"},
	{"masterauth masteruser primaryauth primaryuser tls-replication tls-cluster tls-client-* " +
		"tls-expected-peer-name", off,
		"remove it, because nodes authenticate each other with the certificates of replctl init"},
	{"min-replicas-to-write min-slaves-to-write", off,
		"set the number of synchronous standbys with sync.k"},
	{"cluster-enabled", off, "create a sharded cluster with replctl init --shards"},
	{"sentinel", nil, "each node of a cluster serves the Sentinel API at sentinel.listen"},
	{"loadmodule enable-module-command", off, "remove it, because repld has no modules other than JSON"},
	{"rename-command", nil, "deny the command to the users in an aclfile"},
	{"enable-protected-configs", off, "remove it, and change paths by a restart"},
	{"acl-pubsub-default", []string{"resetchannels"}, "add allchannels to the users in the aclfile"},
	{"lua-enable-*-api", off, "remove it, and the scripts' calls of that API"},
	{"unixsocketgroup", off, "put the socket into a setgid directory of that group"},
	{"tls-key-file-pass", []string{""}, "store the key without a passphrase, with mode 0600"},
	{"tls-ca-cert-dir", off, "put the certificates into one file, and set tls-ca-cert-file"},
	{"tls-auth-clients-user", []string{"off"}, "let clients log in with the password of their user"},
	{"tls-protocols", []string{"", "tlsv1.2 tlsv1.3"}, "remove it to accept TLS 1.2 and 1.3"},
	{"tls-ciphers tls-ciphersuites tls-dh-params-file tls-prefer-server-ciphers", off,
		"remove it to use the cipher suites of Go's crypto/tls"},
	{"bind-source-addr socket-mark-id", off, "select the traffic by its user or cgroup instead"},
	{"rdma-port rdma-bind", off, "connect over TCP or a Unix socket"},
	{"hide-user-data-from-log", off, "remove it, and protect the log, whose errors may name keys"},
	{"syslog-enabled", off, "collect standard error, or set logfile"},
	{"preload-file", []string{""}, "copy that file into dir, under the name of the snapshot or AOF"},
	{"import-mode", off, "import with replctl import"},
}

// internals lists the directives that are ignored. Its paragraphs are about persistence, encodings,
// memory, threads and sockets, diagnostics, and the features that are refused above.
const internals = `
	appendfsync no-appendfsync-on-rewrite auto-aof-rewrite-* aof-* rdb-* rdbcompression
	rdbchecksum stop-writes-on-bgsave-error sanitize-dump-payload key-load-delay shutdown-*
	loading-process-events-interval-bytes backupdirname backup-sealed-ttl

	hash-max-* list-max-* list-compress-depth set-max-* zset-max-* hll-sparse-max-bytes
	stream-node-max-* stream-idmp-* array-* vset-* hash-seed locale-collate hash-*-template-*

	maxmemory-samples maxmemory-eviction-tenacity maxmemory-clients lfu-* lazyfree-* activedefrag
	active-defrag-* active-expire-effort activerehashing jemalloc-bg-thread disable-thp
	oom-score-adj oom-score-adj-values client-output-buffer-limit client-query-buffer-limit
	tracking-table-max-keys

	hz dynamic-hz io-threads io-threads-* events-per-io-thread prefetch-batch-max-size lookahead
	*cpulist tcp-backlog tcp-keepalive mptcp max-new-*-per-cycle tls-session-cach*
	tls-auto-reload-interval lua-time-limit busy-reply-threshold lua-replicate-commands

	slowlog-* commandlog-* latency-* acllog-max-len always-show-logo set-proc-title
	proc-title-template crash-* ignore-warnings log-timestamp-format watchdog-period
	extended-redis-compatibility availability-zone key-memory-histograms

	repl-* replica-* slave-* min-replicas-max-lag min-slaves-max-lag propagation-error-behavior
	dual-channel-replication-enabled cluster-* slot-migration-* syslog-* rdma-*
`
