package params

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"sort"
	"strconv"
	"strings"
	"sync"

	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/glob"
	"repld/internal/redis/keyspace"
	"repld/internal/redis/resp"
)

// Table holds the parameters of CONFIG GET and CONFIG SET. repld is configured by its configuration
// file, so only a few parameters affect the server, and only until it stops. A value is rejected if
// a client would rely on behavior that repld does not provide. All other values are accepted, so
// that scripts and test suites that set them keep working.
type Table struct {
	mu struct {
		sync.Mutex
		values map[string]string
	}
	params     map[string]Param
	groupValue func(name string) (string, bool)
}

type paramKind uint8

const (
	paramText paramKind = iota
	paramInt
	paramBool
	paramBytes          // a number with b, k, kb, m, mb, g or gb
	paramBytesOrPercent // the same, or a percentage of the memory
	paramEvents
	paramLimits // client classes, each with three numbers
)

type Param struct {
	kind         paramKind
	fixed        bool
	rejectReason string // if set, why only the initial value is accepted
	// Other values are accepted but ignored, because they ask for weaker guarantees; CONFIG GET
	// still reports the real one.
	ignoreSet  bool
	hidden     bool // not matched by glob patterns
	replicated bool // applies to the whole group
	value      string
	lo, hi     int64
	apply      func(v int64) // not for paramText and paramBool

	normalize func(string) (string, error) // see TextParam
	applyText func(string)
}

// Why values are refused, and what to do instead.
const (
	noEviction      = "data is stored on disk: set limits.size and evict in the configuration file, or maxmemory in redis.conf"
	noDumps         = "RDB snapshots are not supported, because every write is on disk before it is acknowledged: use replctl backup or replctl export"
	noMonitor       = "the latency monitor is not supported: use LATENCY HISTOGRAM, SLOWLOG or the metrics"
	useSyncK        = "set the number of synchronous standbys with sync.k in the configuration file"
	useOutputLimit  = "set the output buffer limit with client.output_limit in the configuration file"
	usePriority     = "set the failover priority with failover.priority in the configuration file"
	useStandbyReads = "allow or forbid reads on standbys with client.standby_reads in the configuration file"
	readOnly        = "standbys are always read-only: set client.forward in the configuration file to forward writes to the active"
)

// InvalidEventClass is why a value of [keyspace.Parameter] is refused.
const InvalidEventClass = "Invalid event class character. Use 'Ag$lshzxeKEtmdn'."

// FailSet answers a CONFIG SET that has failed because of the named parameter.
func FailSet(c *commands.Call, name, problem string) error {
	return c.Fail(commands.SingleLine("ERR CONFIG SET failed (possibly related to argument '" + name + "') - " + problem))
}

// rejectChanges returns a copy of p that accepts only its initial value.
func (p Param) rejectChanges(why string) Param {
	p.rejectReason = why
	return p
}

const noMax = 1<<63 - 1

// IntParam returns an integer parameter with bounds. apply, if not nil, is called with each new
// value.
func IntParam(v, lo, hi int64, apply func(int64)) Param {
	return Param{kind: paramInt, value: resp.FormatInt(v), lo: lo, hi: hi, apply: apply}
}

// TextParam returns a parameter whose values normalize checks. apply is called with each new one.
func TextParam(v string, normalize func(string) (string, error), apply func(string)) Param {
	return Param{value: v, normalize: normalize, applyText: apply}
}

// BoolParam returns a parameter that is yes or no. apply is called with each new value.
func BoolParam(on bool, apply func(bool)) Param {
	p := Param{kind: paramBool, value: "no", applyText: func(v string) { apply(v == "yes") }}
	if on {
		p.value = "yes"
	}
	return p
}

// ReadOnlyParam returns a read-only parameter.
func ReadOnlyParam(v string) Param { return Param{value: v, fixed: true} }

// KeyspaceEventsParam returns the notify-keyspace-events parameter, which applies to the whole
// group.
func KeyspaceEventsParam(want func(keyspace.Class)) Param {
	return Param{kind: paramEvents, replicated: true, apply: func(v int64) { want(keyspace.Class(v)) }}
}

// GroupSwitchParam returns a parameter that is yes or no, and that only the group's state holds.
func GroupSwitchParam() Param { return Param{kind: paramBool, replicated: true, value: "no"} }

// New returns a table of the built-in parameters plus the server-specific ones in own. common
// returns the group's value of a replicated parameter, as far as this node knows it.
func New(own map[string]Param, common func(name string) (string, bool)) *Table {
	text := func(v string) Param { return Param{value: v} }
	delay := Param{kind: paramInt, value: "0", lo: -1 << 31, hi: 1<<31 - 1, hidden: true}
	yes, no := Param{kind: paramBool, value: "yes"}, Param{kind: paramBool, value: "no"}
	none := IntParam(0, 0, 1<<31-1, nil)
	size := func(v string) Param { return Param{kind: paramBytes, value: v, hi: noMax} }
	c := &Table{groupValue: common, params: map[string]Param{
		// Read-only parameters.
		"databases": ReadOnlyParam(strconv.Itoa(kv.Databases)),
		"port":      ReadOnlyParam("0"), "bind": ReadOnlyParam(""), "unixsocket": ReadOnlyParam(""), "dir": ReadOnlyParam(""), "daemonize": ReadOnlyParam("no"),
		"enable-debug-command": ReadOnlyParam("no"), "io-threads": ReadOnlyParam("1"), "dbfilename": ReadOnlyParam(""), "replicaof": ReadOnlyParam(""), "slaveof": ReadOnlyParam(""),
		// Changing these would promise behavior that repld does not provide.
		"maxmemory": size("0").rejectChanges(noEviction), "maxmemory-policy": text("noeviction").rejectChanges(noEviction), "save": text("").rejectChanges(noDumps),
		"min-replicas-to-write": none.rejectChanges(useSyncK), "min-slaves-to-write": none.rejectChanges(useSyncK), "latency-monitor-threshold": IntParam(0, 0, noMax, nil).rejectChanges(noMonitor),
		"client-output-buffer-limit": {kind: paramLimits, value: noLimits, rejectReason: useOutputLimit}, "maxmemory-clients": {kind: paramBytesOrPercent, value: "0", hi: noMax, rejectReason: useOutputLimit},
		"replica-priority": IntParam(100, 0, 1<<31-1, nil).rejectChanges(usePriority), "replica-serve-stale-data": yes.rejectChanges(useStandbyReads),
		"replica-read-only": yes.rejectChanges(readOnly), "slave-read-only": yes.rejectChanges(readOnly),
		// Changing these can only ask for weaker guarantees than repld gives.
		"appendonly": {kind: paramBool, value: "yes", ignoreSet: true}, "appendfsync": {value: "always", ignoreSet: true},
		// These are stored but have no effect, because they tune Redis internals.
		"maxmemory-samples": IntParam(5, 1, 1<<31-1, nil), "client-query-buffer-limit": size("1073741824"),
		"tcp-keepalive": IntParam(300, 0, 1<<31-1, nil), "loglevel": text("notice"), "hz": IntParam(10, 0, 1<<31-1, nil), "dynamic-hz": yes,
		"latency-tracking": no, "lfu-log-factor": IntParam(10, 0, 1<<31-1, nil),
		"lfu-decay-time":            IntParam(1, 0, 1<<31-1, nil),
		"hash-max-listpack-entries": size("512"), "hash-max-listpack-value": size("64"), "hash-max-ziplist-entries": size("512"),
		"hash-max-ziplist-value": size("64"), "list-max-listpack-size": IntParam(-2, -1<<31, 1<<31-1, nil), "list-max-ziplist-size": IntParam(-2, -1<<31, 1<<31-1, nil),
		"list-compress-depth": IntParam(0, 0, 1<<31-1, nil), "set-max-intset-entries": size("512"), "set-max-listpack-entries": size("128"),
		"set-max-listpack-value": size("64"), "zset-max-listpack-entries": size("128"), "zset-max-listpack-value": size("64"),
		"zset-max-ziplist-entries": size("128"), "zset-max-ziplist-value": size("64"), "hll-sparse-max-bytes": size("3000"),
		"stream-node-max-bytes": size("4096"), "stream-node-max-entries": IntParam(100, 0, noMax, nil),
		"activedefrag": no, "active-expire-effort": IntParam(1, 1, 10, nil), "lazyfree-lazy-expire": no, "lazyfree-lazy-eviction": no,
		"lazyfree-lazy-server-del": no, "lazyfree-lazy-user-del": no, "lazyfree-lazy-user-flush": no, "close-on-replica-write": yes,
		"min-replicas-max-lag": IntParam(10, 0, 1<<31-1, nil),
		"repl-diskless-sync":   yes, "repl-diskless-sync-delay": IntParam(5, 0, 1<<31-1, nil), "repl-backlog-size": size("1048576"),
		"repl-ping-replica-period": IntParam(10, 1, 1<<31-1, nil), "repl-ping-slave-period": IntParam(10, 1, 1<<31-1, nil),
		"repl-timeout": IntParam(60, 1, 1<<31-1, nil), "rdbcompression": yes, "rdbchecksum": yes, "stop-writes-on-bgsave-error": yes,
		"auto-aof-rewrite-percentage": IntParam(100, 0, 1<<31-1, nil), "aof-use-rdb-preamble": yes, "no-appendfsync-on-rewrite": no,
		"sanitize-dump-payload": text("no"), "jemalloc-bg-thread": yes, "replica-announced": yes, "crash-log-enabled": yes,
		"key-load-delay": delay, "rdb-key-save-delay": delay, "propagation-error-behavior": text("ignore"),
	}}
	maps.Copy(c.params, own)
	c.mu.values = make(map[string]string)
	for name, p := range c.params {
		c.mu.values[name] = p.value
	}
	return c
}

// Configure sets and applies a value from the node's configuration.
func (cfg *Table) Configure(name, text string) error {
	p := cfg.params[name]
	value, n, problem := p.parse(text)
	if problem != "" {
		return fmt.Errorf("server options: %s %q: %s", name, text, problem)
	}
	cfg.mu.Lock()
	defer cfg.mu.Unlock()
	cfg.mu.values[name] = value
	p.apply(n)
	return nil
}

// parseSet parses a value given to CONFIG SET, and also enforces rejectReason.
func (p Param) parseSet(text string) (value string, n int64, problem string) {
	if value, n, problem = p.parse(text); problem == "" && !strings.EqualFold(value, p.value) {
		problem = p.rejectReason
	}
	return value, n, problem
}

// parse checks a value and normalizes it.
func (p Param) parse(text string) (value string, n int64, problem string) {
	if p.normalize != nil {
		value, err := p.normalize(text)
		if err != nil {
			problem = err.Error()
		}
		return value, 0, problem
	}
	if share, ok := strings.CutSuffix(text, "%"); ok && p.kind == paramBytesOrPercent {
		if v, ok := resp.ParseInt([]byte(share)); !ok || v < 0 || v > 100 {
			return "", 0, "percentage argument must be less or equal to 100"
		}
		return text, 0, ""
	}
	switch p.kind {
	case paramBool:
		v := strings.ToLower(text)
		if v != "yes" && v != "no" {
			return "", 0, "argument must be 'yes' or 'no'"
		}
		return v, 0, ""
	case paramInt, paramBytes, paramBytesOrPercent:
		v, ok := int64(0), false
		if p.kind == paramInt {
			v, ok = resp.ParseInt([]byte(text))
		} else {
			v, ok = ParseBytes(text)
		}
		switch {
		case !ok && p.kind != paramInt:
			return "", 0, "argument must be a memory value"
		case !ok:
			return "", 0, "argument couldn't be parsed into an integer"
		case v < p.lo || v > p.hi:
			return "", 0, fmt.Sprintf("argument must be between %d and %d inclusive", p.lo, p.hi)
		}
		return resp.FormatInt(v), v, ""
	case paramEvents:
		c, ok := keyspace.ParseClasses(text)
		if !ok {
			return "", 0, InvalidEventClass
		}
		return c.String(), int64(c), ""
	case paramLimits:
		if zeroLimitsPattern.MatchString(text) {
			return noLimits, 0, ""
		}
	}
	return text, 0, ""
}

// noLimits is the only supported value of client-output-buffer-limit. zeroLimitsPattern matches the
// equivalent spellings for any subset of the client classes.
const noLimits = "normal 0 0 0 slave 0 0 0 pubsub 0 0 0"

var zeroLimitsPattern = regexp.MustCompile(`(?i)^( *(normal|slave|replica|pubsub)( +0[kmgb]*){3})+ *$`)

// ParseBytes reads a number with Redis' units: k, m and g are powers of 1000, kb, mb and gb of
// 1024.
func ParseBytes(text string) (int64, bool) {
	lower := strings.ToLower(text)
	number := strings.TrimRight(lower, "bkmg")
	unit, known := map[string]int64{"": 1, "b": 1, "k": 1000, "kb": 1 << 10, "m": 1000_000, "mb": 1 << 20, "g": 1000_000_000, "gb": 1 << 30}[lower[len(number):]]
	v, ok := resp.ParseInt([]byte(number))
	if !ok || !known || v < 0 || v > (1<<63-1)/unit {
		return 0, false
	}
	return v * unit, true
}

// Current holds the values of parameters that the table does not store, and that CONFIG SET cannot
// change.
type Current map[string]string

// Get implements CONFIG GET.
func (cfg *Table) Get(c *commands.Call, current Current) error {
	cfg.mu.Lock()
	defer cfg.mu.Unlock()
	var names []string
	for name, p := range cfg.params {
		for _, pattern := range c.Args[2:] {
			if !p.hidden && glob.Match(pattern, []byte(name), true) || commands.EqualFold(pattern, name) {
				names = append(names, name)
				break
			}
		}
	}
	sort.Strings(names)
	c.W.Map(len(names))
	for _, name := range names {
		value := cmp.Or(current[name], cfg.mu.values[name])
		if cfg.params[name].replicated {
			if common, ok := cfg.groupValue(name); ok {
				value = common
			}
		}
		c.W.BulkString(name)
		c.W.BulkString(value)
	}
	return nil
}

// paramChange is a parameter with the value given to CONFIG SET.
type paramChange struct {
	Param
	name, value string
	n           int64
}

// Set implements CONFIG SET. It sets all parameters or none. It calls share to store a replicated
// parameter through the active.
func (cfg *Table) Set(
	c *commands.Call, current Current, share func(name, value string) error,
) error {
	changes, err := cfg.parseChanges(c, current)
	if err != nil {
		return err
	}
	for _, ch := range changes {
		if ch.replicated {
			if err := share(ch.name, ch.value); err != nil {
				return FailSet(c, ch.name, err.Error())
			}
		}
	}
	cfg.mu.Lock()
	defer cfg.mu.Unlock()
	for _, ch := range changes {
		if !ch.ignoreSet {
			cfg.mu.values[ch.name] = ch.value
		}
		if ch.apply != nil {
			ch.apply(ch.n)
		}
		if ch.applyText != nil {
			ch.applyText(ch.value)
		}
	}
	c.W.OK()
	return nil
}

func (cfg *Table) parseChanges(c *commands.Call, current Current) ([]paramChange, error) {
	var changes []paramChange
	if len(c.Args)%2 != 0 {
		return nil, c.Fail(commands.SyntaxError)
	}
	failed := func(name, problem string) ([]paramChange, error) {
		return nil, FailSet(c, name, problem)
	}
	seen := make(map[string]bool)
	for i := 2; i < len(c.Args); i += 2 {
		given, name := commands.CString(c.Args[i]), c.LowerArg(i)
		p, ok := cfg.params[name]
		switch {
		case !ok:
			return nil, c.Fail("ERR Unknown option or number of arguments for CONFIG SET - '" + given + "'")
		case p.fixed && string(c.Args[i+1]) != p.value:
			return failed(given, "can't set immutable config")
		case seen[name]:
			return failed(given, "duplicate parameter")
		}
		seen[name] = true
		p.value = cmp.Or(current[name], p.value)
		value, n, problem := p.parseSet(string(c.Args[i+1]))
		if problem != "" {
			return failed(given, problem)
		}
		changes = append(changes, paramChange{p, name, value, n})
	}
	return changes, nil
}

// IsReplicated reports whether a parameter applies to the whole group.
func (cfg *Table) IsReplicated(name string) bool { return cfg.params[strings.ToLower(name)].replicated }

// ApplyReplicated applies the group's values of the replicated parameters.
func (cfg *Table) ApplyReplicated() {
	cfg.mu.Lock()
	defer cfg.mu.Unlock()
	for name, p := range cfg.params {
		if !p.replicated || p.apply == nil {
			continue
		}
		value, ok := cfg.groupValue(name)
		if value, n, problem := p.parse(value); ok && problem == "" {
			cfg.mu.values[name] = value
			p.apply(n)
		}
	}
}
