package server

import (
	"fmt"
	"io/fs"
	"log/slog"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/base/membudget"
	"repld/internal/kv/layout"
	"repld/internal/redis/acl"
	"repld/internal/redis/backend"
	"repld/internal/redis/forward"
	"repld/internal/redis/resp"
	"repld/internal/redis/saves"
)

// Secret is a password that logs and dumps print as ***.
type Secret string

// String hides the secret.
func (Secret) String() string { return "***" }

// GoString hides the secret.
func (Secret) GoString() string { return "***" }

// LogValue hides the secret.
func (Secret) LogValue() slog.Value { return slog.StringValue("***") }

// MarshalText hides the secret.
func (Secret) MarshalText() ([]byte, error) { return []byte("***"), nil }

// Options configure a Server. The zero value of each field means its default.
type Options struct {
	// Backend is the group that is served. Required.
	Backend backend.Backend
	// StandbyLease lets a standby answer reads that it would forward. It may be nil.
	StandbyLease backend.StandbyLease
	// Password must be given with AUTH or HELLO before any other command, on listeners that require
	// authentication. "" means no password.
	Password Secret
	// ACL holds additional users and their permissions, or is nil. On listeners that require
	// authentication, a client must log in as one of them, or as "default" with Password.
	ACL *acl.List
	// Users is the group's side of replicated users. It may be nil unless ReplicatedUsers is set.
	Users UserGroup
	// ReplicatedUsers lets clients log in as replicated users, and change them.
	ReplicatedUsers bool
	// SocketMode is the mode of unix sockets. Default 0660.
	SocketMode fs.FileMode
	// MaxClients is the maximum number of concurrent connections, counted separately for TCP and
	// unix sockets. Default 10000.
	MaxClients int
	// TLS says that the TCP clients use TLS, so fewer of them fit in Memory.
	TLS bool
	// LoginTimeout is how long a connection has to authenticate, if it must. Default 30 s.
	LoginTimeout time.Duration
	// Files is the file descriptor budget shared by all listeners of the process. If it is nil,
	// only MaxClients applies.
	Files *connlimit.FDBudget
	// Memory is the memory budget of the process. If it is nil, only the other limits apply.
	Memory *membudget.Budget
	// LogLimiter rate-limits log lines about misbehaving clients. By default it writes to Logger.
	LogLimiter *connlimit.LogLimiter
	// IdleTimeout is how long a client may send nothing before it is disconnected. The default, 0,
	// means no limit.
	IdleTimeout time.Duration
	// PartialTimeout is how long a request may stay incomplete before the client is disconnected,
	// in addition to the time that its bytes take at MinBytesPerSecond. Default 30 s.
	PartialTimeout time.Duration
	// MinBytesPerSecond is the minimum rate at which a large request must arrive. Default 64 KiB/s.
	MinBytesPerSecond int
	// WriteTimeout is how long a client with pending replies may neither read nor send before it is
	// disconnected. Default 60 s.
	WriteTimeout time.Duration
	// MaxOutputBytes limits the replies buffered for a client that keeps sending without reading.
	// At the limit the server stops reading requests, and WriteTimeout closes the connection. It is
	// also the maximum size of one reply. Default 64 MiB more than Limits.MaxBulk.
	MaxOutputBytes int
	// MaxBatch is how many pipelined commands are evaluated as one batch. Default 1024.
	MaxBatch int
	// MaxTransactionBytes limits the size of the commands that MULTI queues, including their
	// arguments, and of the keys that WATCH keeps. Default 64 MiB more than Limits.MaxBulk.
	MaxTransactionBytes int
	// AgreedTime converts a reading of this host's clock to the time on which the nodes agree,
	// which decides key expiry. Default: the reading itself.
	AgreedTime func(time.Time) time.Time
	// StateVersion returns the version of the applied state. Default: 0, for an unknown one.
	StateVersion func() int
	// Forward connects to the active. While this node is a standby, sessions on unix sockets
	// forward their commands through it. If it is nil, commands that need the active are refused.
	Forward forward.Forwarder
	// Messages connects to the active to relay its pub/sub messages to the clients of a standby. If
	// it is nil, clients receive only messages published on this node.
	Messages forward.Forwarder
	// Cluster turns on the Redis Cluster protocol. All sessions then forward, and Forward defaults
	// to Messages.
	Cluster backend.Cluster
	// Reshard provides the gate and executes REPLD.RESHARD. If it is nil, there is neither.
	Reshard backend.Resharder
	// Setting returns a group-wide parameter set with CONFIG SET, as applied on this node. If it is
	// nil, all parameters are local to this node.
	Setting func(name string) (value string, ok bool)
	// Modules returns the enabled modules, as applied on this node. It must not block. The default
	// returns none.
	Modules func() layout.ModuleSet
	// Members returns the client addresses of the data nodes by name, for agents. The default
	// returns none.
	Members func() map[string]string
	// SubmitInternal is like Backend.Submit, its default, but also works during an import, which
	// may need a module to be enabled.
	SubmitInternal SubmitFunc
	// Events is the value of notify-keyspace-events until a client sets another. The default, "",
	// publishes no events.
	Events string
	// ForwardWait is how long a command waits for an active, or at a held gate. Default 10 s.
	ForwardWait time.Duration
	// Limits bound requests.
	Limits resp.Limits
	// RedisVersion is what HELLO and INFO call redis_version; clients choose features by it.
	// It also selects behavior; see resp.Version. Default resp.DefaultRedisVersion.
	RedisVersion string
	// ScriptLimit is the maximum run time of a script, during which all writes wait. A script that
	// exceeds it is aborted and its writes are discarded. Default 10 s.
	ScriptLimit time.Duration
	// SlowlogThreshold is the minimum duration of the commands that SLOWLOG records. A negative
	// value disables it. Default 10 ms.
	SlowlogThreshold time.Duration
	// SlowlogEntries is how many entries SLOWLOG keeps. Default 128.
	SlowlogEntries int
	// NoDefaultHistory refuses the change feed to the user default, unless ACL defines that user.
	NoDefaultHistory bool
	// NoDebugSleep refuses DEBUG SLEEP.
	NoDebugSleep bool
	// OnShutdown is called, on its own goroutine, for the command SHUTDOWN. nil refuses the
	// command. With Saves, [Server.AnswerShutdown] must follow.
	OnShutdown func()
	// Saves writes the files of Redis. If it is nil, SAVE and BGSAVE fail.
	Saves *saves.Saver
	// Directives are further read-only parameters of CONFIG GET.
	Directives map[string]string
	// Latencies receives the durations of requests. By default nothing reads them.
	Latencies *backend.Latencies
	// OnAudited is called for each destructive or bulk command, also under the sequencer lock. It
	// must not block, and may be nil.
	OnAudited func(AuditedCommand)
	// OnPanic is called after a panic closed one session; for tests and metrics. May be nil.
	OnPanic func(value any)
	// Logger receives log output. By default it is discarded.
	Logger *slog.Logger
}

// EnsureDefaults fills in the fields that are zero.
func (o *Options) EnsureDefaults() {
	if o.Modules == nil {
		o.Modules = func() layout.ModuleSet { return "" }
	}
	if o.Members == nil {
		o.Members = func() map[string]string { return nil }
	}
	if o.SubmitInternal == nil && o.Backend != nil {
		o.SubmitInternal = o.Backend.Submit
	}
	def := func(p *int, v int) {
		if *p == 0 {
			*p = v
		}
	}
	o.Limits.EnsureDefaults()
	if o.Cluster != nil && o.Forward == nil {
		o.Forward = o.Messages
	}
	if o.AgreedTime == nil {
		o.AgreedTime = func(host time.Time) time.Time { return host }
	}
	if o.StateVersion == nil {
		o.StateVersion = func() int { return 0 }
	}
	if o.Latencies == nil {
		o.Latencies = new(backend.Latencies)
	}
	if o.SocketMode == 0 {
		o.SocketMode = 0o660
	}
	def(&o.MaxClients, 10000)
	if o.LoginTimeout == 0 {
		o.LoginTimeout = 30 * time.Second
	}
	if o.PartialTimeout == 0 {
		o.PartialTimeout = 30 * time.Second
	}
	def(&o.MinBytesPerSecond, 64<<10)
	if o.WriteTimeout == 0 {
		o.WriteTimeout = time.Minute
	}
	if o.ForwardWait == 0 {
		o.ForwardWait = 10 * time.Second
	}
	def(&o.MaxOutputBytes, o.Limits.MaxBulk+64<<20)
	def(&o.MaxBatch, 1024)
	def(&o.MaxTransactionBytes, o.Limits.MaxBulk+64<<20)
	if o.RedisVersion == "" {
		o.RedisVersion = resp.DefaultRedisVersion
	}
	if o.ScriptLimit == 0 {
		o.ScriptLimit = 10 * time.Second
	}
	if o.SlowlogThreshold == 0 {
		o.SlowlogThreshold = 10 * time.Millisecond
	}
	def(&o.SlowlogEntries, 128)
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.LogLimiter == nil {
		o.LogLimiter = connlimit.NewLogLimiter(o.Logger, nil)
	}
}

// Validate returns an error for the first invalid field.
func (o *Options) Validate() error {
	if o.Backend == nil {
		return fmt.Errorf("server options: no backend")
	}
	if o.ReplicatedUsers && o.Users == nil {
		return fmt.Errorf("server options: replicated users without a group that stores them")
	}
	if o.SocketMode&^0o777 != 0 {
		return fmt.Errorf("server options: socket mode %v has more than permission bits", o.SocketMode)
	}
	for _, f := range []struct {
		name string
		v    int64
	}{
		{"max clients", int64(o.MaxClients)},
		{"partial timeout", int64(o.PartialTimeout)},
		{"write timeout", int64(o.WriteTimeout)},
		{"min bytes per second", int64(o.MinBytesPerSecond)},
		{"max output bytes", int64(o.MaxOutputBytes)},
		{"max batch", int64(o.MaxBatch)},
		{"max transaction bytes", int64(o.MaxTransactionBytes)},
		{"slowlog entries", int64(o.SlowlogEntries)},
	} {
		if f.v <= 0 {
			return fmt.Errorf("server options: %s is %d, must be positive", f.name, f.v)
		}
	}
	if o.IdleTimeout < 0 {
		return fmt.Errorf("server options: idle timeout is %s, must not be negative", o.IdleTimeout)
	}
	return o.Limits.Validate()
}
