package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"repld/internal/base/crew"
	"repld/internal/base/grid"
	"repld/internal/operate/config"
)

func (a *app) witnessCmd() *cobra.Command {
	return &cobra.Command{
		Use: "witness DIR", Short: "Be the witness of many clusters in one process", Args: cobra.ExactArgs(1),
		Long: `Run a witness for each file DIR/*.yml. Each is the configuration that the witness would have by itself, with its own data directory, port and certificates.

One that is wrong or fails is logged and tried again; the others go on. SIGHUP starts those of new files, stops those whose files are gone, and has the others read theirs again; one that was removed from its cluster is tried again.`,
		Example: "  repld witness /etc/repld/clusters\n  replctl --config /etc/repld/clusters/shop.yml status",
		RunE: func(cmd *cobra.Command, args []string) error {
			files, err := witnessFiles(args[0])
			if err != nil {
				return err
			}
			if len(files) == 0 {
				return fmt.Errorf("%s has no file *.yml", args[0])
			}
			own, err := config.Load(config.LoadOptions{Flags: cmd.Flags()}) // for the log; that it names no node does not matter
			if own == nil {
				return err
			}
			return a.live(own, func(ctx context.Context, p *program) error {
				grid.Align()
				newNotifier(p.log).send("READY=1")
				crew.Keep(ctx, func() ([]string, <-chan struct{}) {
					again := p.reread()
					if now, err := witnessFiles(args[0]); err != nil {
						p.log.Error("the witnesses stay as they are", "error", err)
					} else {
						files = now
					}
					return files, again
				}, func(ctx context.Context, file string) {
					p.witness(ctx, config.LoadOptions{File: file, Flags: cmd.Flags()})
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

// witness keeps that of one file running until ctx ends.
func (p *program) witness(ctx context.Context, from config.LoadOptions) {
	logger := p.log.With("file", filepath.Base(from.File))
	load := func() (*config.Config, error) { return config.Load(from) }
	err := p.keep(ctx, func() error {
		c, err := load()
		if err != nil {
			return err
		}
		if c.Role != config.RoleWitness {
			return errors.New("it does not say role: witness")
		}
		warn(logger, c)
		return (&daemon{program: p, config: c, load: load, logger: logger}).run(ctx)
	}, func(why error) { logger.Error("witness does not run", "error", why) })
	logger.Info("witness ended", "error", err)
}
