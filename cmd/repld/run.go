package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"syscall"

	"github.com/spf13/cobra"

	"repld/internal/archive"
	"repld/internal/base/orphans"
	"repld/internal/inspect"
	"repld/internal/node"
	"repld/internal/node/daemon"
	"repld/internal/operate/config"
)

// gcPercent is below Go's default, because most of the heap is memtables and blocks, and garbage
// would double them. Near the memory budget, the collector runs more often.
const gcPercent = 40

// privateUmask keeps the data private. Sockets and saves set their own modes.
const privateUmask = 0o077

// setHeapLimit sets Go's memory limit, unless the environment does.
func setHeapLimit(bytes int64) {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(bytes)
	}
}

// freeMemory returns garbage and pooled buffers to the operating system.
func freeMemory() {
	runtime.GC() // a sync.Pool keeps its contents for one collection
	debug.FreeOSMemory()
}

// run runs the node until a signal or a failure.
func (a *app) run(cmd *cobra.Command) error {
	archive.AdoptCredentials(a.file)
	c, err := a.loadConfig(cmd)
	if err != nil && a.file == "" && cmd.Flags().NFlag() == 0 {
		return fmt.Errorf("%w\nRun a node with repld --config FILE, or try a cluster on this machine with repld dev", err)
	}
	if err != nil {
		return err
	}
	a.nextStart = watchEnvFile(c.FileDir, config.LoadOptions{File: a.file, Flags: cmd.Flags(), Members: inspect.ReadMembers})
	piped := isPipe(a.file)
	return a.runProcess(c, func(ctx context.Context, p *daemon.Process) error {
		return p.Run(ctx, c, func() (*config.Config, error) {
			if piped { // it is empty now, which would reset its settings
				return nil, fmt.Errorf("%s %w", a.file, daemon.ErrPiped)
			}
			return a.loadConfig(cmd)
		})
	})
}

func isPipe(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode()&os.ModeNamedPipe != 0
}

// runProcess configures the process from c and runs work.
func (a *app) runProcess(c *config.Config, work func(context.Context, *daemon.Process) error) error {
	syscall.Umask(privateUmask)
	catchSIGPIPE()
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGTERM, os.Interrupt, syscall.SIGHUP)
	defer signal.Stop(signals)
	if os.Getpid() == 1 {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		go orphans.Reap(ctx)
	}
	return a.runWithSignals(signals, c, work)
}

// runWithSignals runs work. The first SIGTERM or SIGINT cancels its context, and a second one
// abandons the clean shutdown.
func (a *app) runWithSignals(signals <-chan os.Signal, c *config.Config, work func(context.Context, *daemon.Process) error) error {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	level := new(slog.LevelVar)
	logger, pipe := newLogger(a.err, c.Log, level)
	defer pipe.Close()
	redirectGRPCLog(logger)
	p := daemon.NewProcess(daemon.Options{
		Version:         buildVersion(),
		Logger:          logger,
		LogLevel:        level,
		LogLost:         pipe.Lost,
		NotifySocket:    os.Getenv("NOTIFY_SOCKET"),
		FixedProcessors: os.Getenv("GOMAXPROCS") != "",
		SetHeapLimit:    setHeapLimit,
		FreeMemory:      freeMemory,
		Profiles:        profileHandler(),
		Stop:            stop,
		OnRunning:       a.onRunning,
		Redis:           a.redis,
		NextStart:       a.nextStart,
	}, c)
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	ended := make(chan error, 1)
	go func() { ended <- work(ctx, p) }()
	for signaled := false; ; {
		select {
		case err := <-ended:
			if err != nil {
				return runError{err}
			}
			return nil
		case s := <-signals:
			switch {
			case s == syscall.SIGHUP:
				p.Reload()
			case signaled && a.redis != nil:
				return runError{fmt.Errorf("%w: second %v. %s",
					daemon.ErrUnclean, s, node.SaveAdvice)}
			case signaled:
				return runError{fmt.Errorf("%w: second %v", daemon.ErrUnclean, s)}
			default:
				logger.Info("stopping", "signal", s.String())
				signaled = true
				stop()
			}
		}
	}
}
