package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"repld/client"
	"repld/internal/archive"
	"repld/internal/base/aiofs"
	"repld/internal/base/build"
	"repld/internal/node"
	"repld/internal/node/daemon"
	"repld/internal/operate/config"
)

var (
	// ErrRemoved means that the node has been removed from its cluster. Starting it again does not
	// help until an operator has emptied its data directory.
	ErrRemoved = node.ErrRemoved

	// ErrAbandoned means that the node could not be closed in time, usually because its disk hangs.
	// It serves neither clients nor peers, but may still use its files. Only a new process can
	// start it again.
	ErrAbandoned = errors.New("only a new process can start this node again")
)

// Options configure a [Node].
type Options struct {
	// ConfigFile is the path of the node's configuration, such as a repld.yml from replctl init.
	// It is the only source of settings: the node ignores REPLD_ environment variables. Required.
	ConfigFile string

	// Logger receives the node's log, and must not block. It takes the place of the settings
	// log.level and log.format. Default: [slog.Default].
	Logger *slog.Logger
}

// Node is a node that [Start] has started. It is safe for concurrent use.
type Node struct {
	client client.Options
	done   chan struct{}
	err    error // set before done is closed
}

// Start starts a node, and returns once it has recovered its data and accepts clients. The node
// runs until ctx ends or it fails. The program must call [Node.Wait] before it exits, or the next
// start recovers as after a crash.
//
// Start does not wait for the other nodes or for an election; the calls of a [client.Client] do.
// Only a node that joins a cluster waits, for replctl node add, and one with a damaged log, for a
// peer that repairs it. A node that a restore has closed accepts clients only after that restore.
//
// If Start returns an error, the node has stopped. The error is like those of [Node.Wait], or the
// cause of ctx if that has ended first.
func Start(ctx context.Context, o Options) (*Node, error) {
	if o.ConfigFile == "" {
		return nil, errors.New("server: Options.ConfigFile is required")
	}
	file, err := filepath.Abs(o.ConfigFile) // a reload may follow a change of directory
	if err != nil {
		return nil, err
	}
	load := func() (*config.Config, error) {
		return config.Load(config.LoadOptions{File: file, Env: map[string]string{}})
	}
	c, err := load()
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(checkNotAbandoned(c.Data), context.Cause(ctx)); err != nil {
		return nil, err
	}
	logger := cmp.Or(o.Logger, slog.Default())
	warnOfUnusedCredentials(logger, file)

	// The cause of ctx must not reach the node, which would act on it as on its own failure. It may
	// be the ErrRemoved of another node.
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	unwatch := context.AfterFunc(ctx, stop)
	ready := make(chan struct{})
	password := new(atomic.Value)
	password.Store(string(c.Client.Password))
	process := daemon.NewProcess(daemon.Options{
		Version:         build.Version(""),
		Logger:          logger,
		LogLevel:        new(slog.LevelVar),
		FixedProcessors: true,
		Embedded:        true,
		OnReady:         sync.OnceFunc(func() { close(ready) }),
		OnPassword:      func(p string) { password.Store(p) },
		Stop:            stop,
	}, c)
	n := &Node{client: clientOptions(c, password), done: make(chan struct{})}
	go func() {
		defer unwatch()
		defer stop()
		defer close(n.done)
		defer aiofs.CloseIdle()
		n.err = noteIfAbandoned(process.Run(running, c, load), c.Data)
	}()
	select {
	case <-ready:
		return n, nil
	case <-n.done:
		return nil, cmp.Or(n.err, context.Cause(ctx), errors.New("the node stopped during its start"))
	}
}

// Wait waits until the node has stopped, and has released its sockets and its data directory.
//
// It returns nil after a requested stop. An active first hands its role to a standby, and a stop
// may take as long as the setting stop.timeout. Otherwise Wait returns the reason for the failure.
// Unless that matches [ErrRemoved] or [ErrAbandoned], the program may call [Start] again.
func (n *Node) Wait() error {
	<-n.done
	return n.err
}

// ClientOptions returns options for a client of this node: its Unix socket, and the password of
// client.password_file, also after a reload. With client.forward, which replctl init turns on, the
// socket serves the client whichever node is the active.
//
// The options have no address if the node is a witness, or if its configuration lists groups.
func (n *Node) ClientOptions() client.Options {
	o := n.client
	o.Addrs = slices.Clone(o.Addrs)
	return o
}

func clientOptions(c *config.Config, password *atomic.Value) client.Options {
	if c.Role == config.RoleWitness || len(c.Groups) > 0 {
		return client.Options{}
	}
	return client.Options{
		Addrs:           []string{c.Client.Socket},
		CurrentPassword: func() string { return password.Load().(string) },
	}
}

// warnOfUnusedCredentials names what the daemon would add to its environment.
func warnOfUnusedCredentials(to *slog.Logger, configFile string) {
	if unused := archive.AdoptableCredentials(configFile); len(unused) > 0 {
		to.Warn("an embedded node does not read "+archive.EnvFile+
			"; set its variables in the program's environment",
			"variables", slices.Sorted(maps.Keys(unused)))
	}
}

// abandoned maps the data directory of each abandoned node to the error that ended it. The lock of
// the directory is no protection, because a shutdown releases it even if a task has not stopped.
var abandoned sync.Map

// noteIfAbandoned returns err, with which the node in dir has ended. It adds [ErrAbandoned] if that
// node may still write.
func noteIfAbandoned(err error, dir string) error {
	if !daemon.MayStillWrite(err) {
		return err
	}
	err = fmt.Errorf("%w; %w", err, ErrAbandoned)
	abandoned.Store(dir, err)
	return err
}

func checkNotAbandoned(dir string) error {
	if err, found := abandoned.Load(dir); found {
		return fmt.Errorf("an earlier node may still use %s: %w", dir, err.(error))
	}
	return nil
}
