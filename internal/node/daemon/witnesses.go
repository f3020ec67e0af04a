package daemon

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"repld/internal/base/aligntick"
	"repld/internal/base/workers"
	"repld/internal/operate/config"
)

// RunWitnesses runs a witness for each configuration file in dir until ctx ends. It starts with
// files, the result of [WitnessFiles], and lists dir again at each [Process.Reload].
func (p *Process) RunWitnesses(ctx context.Context, dir string, files []string, load func(file string) (*config.Config, error)) {
	aligntick.Enable()
	p.notifier().send("READY=1")
	workers.RunPerKey(ctx, func() ([]string, <-chan struct{}) {
		again := p.nextReload()
		if now, err := WitnessFiles(dir); err != nil {
			p.o.Logger.Error("could not read the configuration directory; keeping the current witnesses", "error", err)
		} else {
			files = now
		}
		return files, again
	}, func(ctx context.Context, file string) {
		p.superviseWitness(ctx, p.o.Logger.With("file", filepath.Base(file)), func() (*config.Config, error) { return load(file) })
	})
}

// WitnessFiles returns the configuration files in dir.
func WitnessFiles(dir string) (files []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if ext := filepath.Ext(e.Name()); (ext == ".yml" || ext == ".yaml") && !strings.HasPrefix(e.Name(), ".") {
			files = append(files, filepath.Join(dir, e.Name()))
		}
	}
	return files, err
}

// superviseWitness keeps the witness of one configuration file running until ctx ends.
func (p *Process) superviseWitness(ctx context.Context, logger *slog.Logger, load func() (*config.Config, error)) {
	err := p.supervise(ctx, nil, func() error {
		c, err := load()
		if err != nil {
			return err
		}
		if c.Role != config.RoleWitness {
			return errors.New("the file does not set role: witness")
		}
		logConfigWarnings(logger, c)
		return (&daemon{process: p, config: c, load: load, logger: logger}).runConfigured(ctx)
	}, func(why error) { logger.Error("witness is not running", "error", why) })
	logger.Info("witness ended", "error", err)
}
