package daemon

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/base/maxprocs"
	"repld/internal/base/membudget"
	"repld/internal/operate/certs"
	"repld/internal/operate/config"
)

// Options configure a [Process]. Apart from the number of processors, it changes nothing
// process-wide except through these functions.
type Options struct {
	Version string // of the program, shown in the status
	Logger  *slog.Logger
	// LogLevel is the level of Logger. The process keeps it at log.level.
	LogLevel *slog.LevelVar
	// LogLost returns the number of dropped log lines. It may be nil.
	LogLost func() uint64
	// NotifySocket is systemd's NOTIFY_SOCKET, or "" without a service manager.
	NotifySocket string
	// FixedProcessors makes the process ignore limits.processors.
	FixedProcessors bool
	// SetHeapLimit receives the part of the memory budget that Go may use. It may be nil.
	SetHeapLimit func(bytes int64)
	// FreeMemory is called after much memory has been released. It may be nil.
	FreeMemory func()
	// Profiles serves /debug/pprof/ on the admin socket. It may be nil.
	Profiles http.Handler
	// Embedded means that the program goes on after [Process.Run], so that no exit ends what Run
	// leaves behind. Run then lets a recovery finish, and abandons a node that it cannot close.
	Embedded bool
	// OnReady is called whenever a service manager would be told that the start is complete. It may
	// be nil.
	OnReady func()
	// OnPassword gets the password of clients whenever a configuration takes effect. May be nil.
	OnPassword func(string)
	// Stop ends the context of [Process.Run]. A client's SHUTDOWN calls it.
	Stop func()
	// OnRunning is called once the node of [Process.Run] is ready. If it is set, clients wait
	// until then, so that a health check with PING does not pass before a single node takes writes.
	OnRunning func(*slog.Logger)
	// Redis is set for a node in place of Redis. It is read by [Process.Run], and needs OnRunning.
	Redis *Redis
	// NextStart reads what only a start reads. An error means that it would fail. It may be nil.
	NextStart func() (NextStart, error)
}

// Process holds what all nodes of a process share: the log, the budgets of memory and file
// descriptors, the number of processors, and requests to reload. It is safe for concurrent use.
type Process struct {
	o          Options
	started    time.Time
	files      *connlimit.FDBudget
	memory     *membudget.Budget
	handshakes *certs.Handshakes
	editingACL sync.Mutex // groups may share an ACL file
	endLoading func()     // set before Run, if at all; see [Process.AnswerLoading]
	// availableMemory returns what the budget would be at a start with the same settings.
	availableMemory func() int64
	// reloadRequest is closed and replaced by [Process.Reload].
	reloadRequest atomic.Pointer[chan struct{}]
	// firstRequest is the first value of reloadRequest, until [Process.reloadSinceLoad] takes it.
	firstRequest atomic.Pointer[chan struct{}]
}

// NewProcess returns a process that has applied log.level and limits.processors of c.
func NewProcess(o Options, c *config.Config) *Process {
	connections, _ := connlimit.SplitFDLimit()
	p := &Process{o: o, files: connlimit.NewFDBudget(connections), memory: newMemoryBudget(o, c)}
	p.started = time.Now()
	p.availableMemory = c.Memory
	p.reloadRequest.Store(new(make(chan struct{})))
	p.firstRequest.Store(p.reloadRequest.Load())
	o.LogLevel.Set(levelOf(c.Log.Level))
	p.limitProcessors(c)
	p.handshakes = certs.NewHandshakes(p.files) // depends on the number of processors
	p.handshakes.FitToMemory(p.memory.Total())
	return p
}

// Run runs the node of c until ctx ends or the node fails. It returns nil after a requested stop.
// load reads the configuration again.
func (p *Process) Run(ctx context.Context, c *config.Config, load func() (*config.Config, error)) error {
	logConfigWarnings(p.o.Logger, c)
	d := &daemon{process: p, config: c, load: load, logger: p.o.Logger, notify: p.notifier()}
	if p.o.OnRunning != nil {
		d.admitClients = make(chan struct{})
		d.onRunning = func() {
			p.o.OnRunning(p.o.Logger)
			close(d.admitClients)
		}
	}
	return d.runConfigured(ctx)
}

// Memory returns the budget of the process, or nil if its memory is unknown.
func (p *Process) Memory() *membudget.Budget { return p.memory }

// Logger returns [Options.Logger].
func (p *Process) Logger() *slog.Logger { return p.o.Logger }

// Reload makes every node read its configuration again, and retries those that are down. It does
// not wait for them.
func (p *Process) Reload() { close(*p.reloadRequest.Swap(new(make(chan struct{})))) }

// nextReload returns a channel that the next call of [Process.Reload] closes.
func (p *Process) nextReload() <-chan struct{} { return *p.reloadRequest.Load() }

// reloadSinceLoad is [Process.nextReload] for a node that begins to open. The first one has the
// configuration from the start of the process, and an import or a join may have run since.
func (p *Process) reloadSinceLoad() <-chan struct{} {
	return *cmp.Or(p.firstRequest.Swap(nil), p.reloadRequest.Load())
}

func (p *Process) notifier() systemdNotifier {
	n := newSystemdNotifier(p.o.NotifySocket, p.o.Logger)
	n.onReady = p.o.OnReady
	return n
}

// limitProcessors applies limits.processors.
func (p *Process) limitProcessors(c *config.Config) {
	if !p.o.FixedProcessors {
		p.o.Logger.Info("processors", "in_use", maxprocs.SetLimit(c.Limits.Processors), "of", maxprocs.Cores())
	}
}

func logConfigWarnings(to *slog.Logger, c *config.Config) {
	for _, w := range c.Warnings {
		to.Warn("configuration warning", "what", w)
	}
}

// levelOf converts a configured level name to a slog.Level.
func levelOf(name string) slog.Level {
	switch name {
	case "debug":
		return slog.LevelDebug
	case "warn":
		return slog.LevelWarn
	case "error":
		return slog.LevelError
	}
	return slog.LevelInfo
}
