package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/base/discovery"
	"repld/internal/base/membudget"
	"repld/internal/base/sleep"
	"repld/internal/base/unixsocket"
	"repld/internal/base/userfolder"
	"repld/internal/redis/backend"
	"repld/internal/redis/server"
)

// Options configure an [Agent].
type Options struct {
	// Read reads the user's folder. It is called again every few seconds. Required.
	Read func() (userfolder.Folder, error)
	// Socket is a listener whose clients need no login, and TCP one whose clients give the
	// folder's. Either may be nil. [Agent.Run] closes them.
	Socket, TCP net.Listener
	// Dial connects to a node. Default: the machine's network.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// Release is the version of the program, which CLIENT LIST shows on the nodes. Default
	// "unknown".
	Release string
	// Memory and Files are the budgets of the process. nil means no limit.
	Memory *membudget.Budget
	Files  *connlimit.FDBudget
	// Logger receives log output. By default it is discarded.
	Logger *slog.Logger
}

// EnsureDefaults fills in the fields that are zero.
func (o *Options) EnsureDefaults() {
	if o.Dial == nil {
		o.Dial = discovery.NewDialer().DialContext
	}
	o.Release = cmp.Or(o.Release, "unknown")
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
}

const (
	// reloadInterval is how often the folder is read.
	reloadInterval = 2 * time.Second
	// trimInterval is how long a link may be unused. The active counts each as a client.
	trimInterval = 5 * time.Second
	// readyInterval separates the checks for the log. No failover spans two of them.
	readyInterval = 5 * time.Second
	// stopTimeout is how long a stop waits for the requests in flight. It covers a failover.
	stopTimeout = 25 * time.Second
)

// Agent is the running state of one agent.
type Agent struct {
	o        Options
	repeated *connlimit.LogLimiter
	server   *server.Server
	cluster  *cluster
	folder   folderWatch
	reload   chan struct{}
	stopping atomic.Bool
}

// New reads the folder, and returns an agent that has not connected yet.
func New(o Options) (*Agent, error) {
	o.EnsureDefaults()
	a := &Agent{o: o, reload: make(chan struct{}, 1), cluster: newCluster(o)}
	a.repeated = connlimit.NewLogLimiter(o.Logger, nil)
	var err error
	a.server, err = server.NewAgent(server.Options{
		Memory: o.Memory, Files: o.Files, Logger: o.Logger, LogLimiter: a.repeated,
	}, a.cluster)
	if err != nil {
		return nil, err
	}
	a.folder = folderWatch{o: o, server: a.server, cluster: a.cluster}
	if err := a.folder.load(); err != nil {
		return nil, errors.Join(err, a.server.Close())
	}
	return a, nil
}

// Reload makes the agent read its folder now.
func (a *Agent) Reload() {
	select {
	case a.reload <- struct{}{}:
	default:
	}
}

// Run serves clients, whether or not a node answers. Once ctx ends, it finishes the requests in
// flight and returns.
func (a *Agent) Run(ctx context.Context) (err error) {
	// The requests in flight need the streams, so those end last.
	work, stopWork := context.WithCancel(context.Background())
	defer a.repeated.Close()
	var running sync.WaitGroup
	defer running.Wait()
	defer stopWork()
	running.Go(func() { a.cluster.run(work) })
	running.Go(func() { a.folder.run(work, a.reload) })
	running.Go(func() {
		for sleep.For(work, trimInterval) == nil {
			a.server.CloseUnusedLinks()
		}
	})
	running.Go(func() { a.logOutages(work) })
	failed := make(chan error, 2)
	serve := func(l net.Listener, login bool) {
		if l != nil {
			running.Go(func() { failed <- a.server.ServeAsActive(l, login) })
		}
	}
	serve(a.o.Socket, false)
	serve(a.o.TCP, true)
	select {
	case err = <-failed:
	case <-ctx.Done():
	}
	a.stopping.Store(true)
	drain, cancel := context.WithTimeout(work, stopTimeout)
	defer cancel()
	if late := a.server.Shutdown(drain); late != nil {
		a.o.Logger.Warn("clients disconnected before their last replies", "waited", stopTimeout)
	}
	if err != nil && !errors.Is(err, backend.ErrClosed) {
		return fmt.Errorf("accept clients: %w", err)
	}
	return nil
}

// logOutages logs why the agent is not ready, once that lasts, and then every minute.
func (a *Agent) logOutages(ctx context.Context) {
	for failures := 0; sleep.For(ctx, readyInterval) == nil; {
		err := a.Ready()
		if err == nil && failures > 1 {
			a.o.Logger.Info("the agent serves again")
		}
		if failures++; err == nil {
			failures = 0
		} else if failures > 1 && !a.stopping.Load() {
			a.repeated.Log("", "the agent cannot serve", slog.Any("error", err))
		}
	}
}

// Ready returns why a command would now wait or fail, or nil.
func (a *Agent) Ready() error {
	if a.stopping.Load() {
		return errors.New("the agent is stopping")
	}
	if unixsocket.IsUnlinked(a.o.Socket) {
		return fmt.Errorf("the socket file %s was removed or replaced: restart the agent", a.o.Socket.Addr())
	}
	if err := a.cluster.Obstacle(); err != nil {
		return err
	}
	if why := a.cluster.Report().Closed; why != "" {
		return errors.New(why)
	}
	return nil
}
