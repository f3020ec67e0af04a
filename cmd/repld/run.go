package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"syscall"

	"github.com/spf13/cobra"

	"repld/internal/base/connlimit"
	"repld/internal/base/maxprocs"
	"repld/internal/operate/config"
	"repld/internal/operate/logpipe"
)

// run runs the node until a signal or a failure.
func (a *app) run(cmd *cobra.Command) error {
	c, err := a.loadConfig(cmd)
	if err != nil {
		return err
	}
	return a.runProcess(c, func(ctx context.Context, p *program) error {
		logConfigWarnings(p.log, c)
		d := &daemon{program: p, config: c, load: func() (*config.Config, error) { return a.loadConfig(cmd) }, logger: p.log, notify: newSystemdNotifier(p.log)}
		return d.run(ctx)
	})
}

func logConfigWarnings(to *slog.Logger, c *config.Config) {
	for _, w := range c.Warnings {
		to.Warn("configuration warning", "what", w)
	}
}

// program holds the process-wide state.
type program struct {
	log    *slog.Logger
	level  slog.LevelVar
	pipe   *logpipe.Pipe
	files  *connlimit.FDBudget
	stop   context.CancelFunc
	hangUp atomic.Pointer[chan struct{}]
}

// nextSIGHUP returns a channel that the next SIGHUP closes.
func (p *program) nextSIGHUP() <-chan struct{} { return *p.hangUp.Load() }

// limitProcessors applies limits.processors, unless GOMAXPROCS is set.
func (p *program) limitProcessors(c *config.Config) {
	if os.Getenv("GOMAXPROCS") == "" {
		p.log.Info("processors", "in_use", maxprocs.SetLimit(c.Limits.Processors), "of", runtime.NumCPU())
	}
}

// runProcess configures the process from c and runs work.
func (a *app) runProcess(c *config.Config, work func(context.Context, *program) error) error {
	syscall.Umask(0o077) // keep data private; sockets set their own modes
	catchSIGPIPE()
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGTERM, os.Interrupt, syscall.SIGHUP)
	defer signal.Stop(signals)
	return a.runWithSignals(signals, c, work)
}

// runWithSignals runs work. The first SIGTERM or SIGINT cancels its context, and a second one
// abandons the clean shutdown.
func (a *app) runWithSignals(signals <-chan os.Signal, c *config.Config, work func(context.Context, *program) error) error {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	connections, _ := connlimit.SplitFDLimit()
	p := &program{files: connlimit.NewFDBudget(connections), stop: stop}
	p.hangUp.Store(new(make(chan struct{})))
	p.log, p.pipe = newLogger(a.err, c.Log, &p.level)
	defer p.pipe.Close()
	p.limitProcessors(c)
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
		go tuneGC(ctx)
	}
	ended := make(chan error, 1)
	go func() { ended <- work(ctx, p) }()
	for {
		select {
		case err := <-ended:
			if err != nil {
				return runError{err}
			}
			return nil
		case s := <-signals:
			switch {
			case s == syscall.SIGHUP:
				close(*p.hangUp.Swap(new(make(chan struct{}))))
			case ctx.Err() != nil:
				return runError{fmt.Errorf("%w: second %v", errUnclean, s)}
			default:
				p.log.Info("stopping", "signal", s.String())
				stop()
			}
		}
	}
}
