package main

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"repld/internal/node/daemon"
	"repld/internal/operate/config"
	"repld/internal/redis/redisconf"
)

const (
	redisServer     = "redis-server"
	valkeyServer    = "valkey-server"
	printConfigFlag = "--print-config"
)

const redisServerHelp = `Run one durable node from the arguments and the configuration file of redis-server. The program
also does this if it is invoked as redis-server or valkey-server.

Each directive is applied, ignored because it only tunes the internals of Redis, or refused with an
alternative. The node keeps its data in DIR/repld, where DIR is the directive dir. The first start
imports the AOF or snapshot that Redis would load, and leaves it unchanged.

The password comes from requirepass, REDIS_PASSWORD or REDIS_PASSWORD_FILE. Without one, the node
serves only the loopback interface, unless protected-mode is no.

Settings for which Redis has no directive come from REPLD_… variables and the file in REPLD_CONFIG.
` + printConfigFlag + ` prints the equivalent repld.yml instead of starting the node.`

// commandLine returns the arguments of the process, with the command that its name stands for.
func commandLine(argv []string) []string {
	if name := filepath.Base(argv[0]); name == redisServer || name == valkeyServer {
		return append([]string{redisServer}, argv[1:]...)
	}
	return argv[1:]
}

func (a *app) redisServerCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:     redisServer + " [redis.conf] [--DIRECTIVE VALUE...]...",
		Aliases: []string{valkeyServer},
		Short:   "Run one node in place of a Redis, with its arguments and data",
		Long:    redisServerHelp,
		Example: `  repld redis-server --port 6380 --appendonly yes
  repld redis-server --maxmemory 1gb --maxmemory-policy allkeys-lru
  repld redis-server /etc/redis/redis.conf --print-config`,
		DisableFlagParsing:    true,
		DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch strings.Join(args, " ") {
			case "-h", "--help":
				return cmd.Help()
			case "-v", "--version":
				_, err := fmt.Fprintln(a.out, "repld", buildVersion())
				return err
			}
			if i := slices.Index(args, printConfigFlag); i >= 0 {
				return a.printRedisConfig(slices.Delete(args, i, i+1))
			}
			return a.runAsRedis(args)
		},
	}
	hideInheritedFlags(cmd)
	return cmd
}

// hideInheritedFlags keeps the flags of the settings out of the help of cmd.
func hideInheritedFlags(cmd *cobra.Command) {
	help := cmd.HelpFunc()
	cmd.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		cmd.InheritedFlags().VisitAll(func(f *pflag.Flag) { f.Hidden = true })
		help(cmd, args)
	})
}

func (a *app) runAsRedis(args []string) error {
	r, c, err := a.loadRedisConfig(args)
	if err != nil {
		return err
	}
	if r.Daemonize && mayDetach() {
		return startDetached(append([]string{redisServer}, args...))
	}
	starter := starterPipe()
	if err := a.serveAsRedis(args, r, c, starter); err != nil {
		starter.report(err.Error())
		return err
	}
	return nil
}

func (a *app) serveAsRedis(args []string, r *redisconf.Config, c *config.Config, s starter) error {
	if r.LogFile != "" {
		a.err = logFile(r.LogFile)
		if _, err := a.err.Write(nil); err != nil {
			return fmt.Errorf(`logfile: %w; to log to standard error, add --logfile ""`, err)
		}
	}
	pid := pidFile(r.PIDFile)
	defer pid.remove()
	a.staleFiles = r.Files.LastWritten
	a.grown = hasPeers(c)
	a.onRunning = func(log *slog.Logger) {
		if err := pid.write(); err != nil { // as in Redis, this does not prevent the start
			log.Warn("pidfile not written", "error", err)
		}
		// Scripts and test containers wait for these words of Redis.
		log.Info("Ready to accept connections", "tcp", cmp.Or(c.Client.TCP, c.Client.ForwardListen))
		s.report(startedReport)
	}
	err := a.runProcess(c, func(ctx context.Context, p *daemon.Process) error {
		log := p.Logger()
		log.Info("started as redis-server; each write is on disk before its reply", "data", c.Data)
		if len(r.Ignored) > 0 {
			log.Info("ignoring directives that only tune the internals of Redis",
				"directives", strings.Join(r.Ignored, " "))
		}
		if err := importOnce(ctx, p, r, c); err != nil {
			return err
		}
		go func() {
			if err := r.Files.AwaitConflict(ctx); err != nil {
				log.Error("a Redis writes in this directory: stop it; the node's next start "+
					"will be refused", "error", err)
			}
		}()
		return p.Run(ctx, c, func() (*config.Config, error) {
			_, c, err := a.loadRedisConfig(args)
			return c, err
		})
	})
	if err != nil && r.LogFile != "" {
		fmt.Fprintln(a.err, "repld:", err)
	}
	return err
}

// withRedisHint adds the remedy to an error about a flag or argument, which may be one of Redis.
func withRedisHint(err error) error {
	return fmt.Errorf("%w\nTo start with the arguments of Redis, run repld redis-server "+
		"[redis.conf] [--port 6379 ...]. For a repld.yml, run repld --config FILE", err)
}
