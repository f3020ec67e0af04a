package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"repld/internal/base/aligntick"
	"repld/internal/base/workers"
	"repld/internal/operate/config"
)

func (a *app) witnessCmd() *cobra.Command {
	return &cobra.Command{
		Use: "witness DIR", Short: "Run the witnesses of many clusters in one process", Args: cobra.ExactArgs(1),
		Long: `Run a witness for each file DIR/*.yml. Each file is the complete configuration of one witness, with
its own data directory, port and certificates.

A witness that is misconfigured or fails is logged and retried without affecting the others. SIGHUP
starts witnesses for new files, stops those whose files are gone, reloads the others, and retries
those that were removed from their clusters.`,
		Example: "  repld witness /etc/repld/clusters\n  replctl --config /etc/repld/clusters/shop.yml status",
		RunE: func(cmd *cobra.Command, args []string) error {
			files, err := witnessFiles(args[0])
			if err != nil {
				return err
			}
			if len(files) == 0 {
				return fmt.Errorf("%s contains no *.yml file", args[0])
			}
			// Only the log settings are needed, so a missing node name does not matter.
			own, err := config.Load(config.LoadOptions{Flags: cmd.Flags()})
			if own == nil {
				return err
			}
			return a.runProcess(own, func(ctx context.Context, p *program) error {
				aligntick.Enable()
				newSystemdNotifier(p.log).send("READY=1")
				workers.RunPerKey(ctx, func() ([]string, <-chan struct{}) {
					again := p.nextSIGHUP()
					if now, err := witnessFiles(args[0]); err != nil {
						p.log.Error("could not read the configuration directory; keeping the current witnesses", "error", err)
					} else {
						files = now
					}
					return files, again
				}, func(ctx context.Context, file string) {
					p.superviseWitness(ctx, config.LoadOptions{File: file, Flags: cmd.Flags()})
				})
				return nil
			})
		},
	}
}

func witnessFiles(dir string) (files []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if ext := filepath.Ext(e.Name()); (ext == ".yml" || ext == ".yaml") && !strings.HasPrefix(e.Name(), ".") {
			files = append(files, filepath.Join(dir, e.Name()))
		}
	}
	return files, err
}

// superviseWitness keeps the witness of one configuration file running until ctx ends.
func (p *program) superviseWitness(ctx context.Context, from config.LoadOptions) {
	logger := p.log.With("file", filepath.Base(from.File))
	load := func() (*config.Config, error) { return config.Load(from) }
	err := p.supervise(ctx, nil, func() error {
		c, err := load()
		if err != nil {
			return err
		}
		if c.Role != config.RoleWitness {
			return errors.New("the file does not set role: witness")
		}
		logConfigWarnings(logger, c)
		return (&daemon{program: p, config: c, load: load, logger: logger}).run(ctx)
	}, func(why error) { logger.Error("witness is not running", "error", why) })
	logger.Info("witness ended", "error", err)
}
