package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"repld/internal/node/daemon"
	"repld/internal/operate/config"
	"repld/internal/redis/redisconf"
	"repld/internal/redis/resp"
)

const (
	redisServer     = "redis-server"
	valkeyServer    = "valkey-server"
	printConfigFlag = "--print-config"
)

const redisServerHelp = `Run one durable node from the arguments and the configuration file of redis-server. The program
also does this if it is invoked as redis-server or valkey-server.

Each directive is applied, ignored because repld has no such mechanism to tune, or refused with an
alternative. The node keeps its data in DIR/repld, where DIR is the directive dir. The first start
imports the AOF or snapshot that Redis would load. SAVE, BGSAVE and the directive save then
replace those files. The argument - reads a configuration from standard input.

The password comes from requirepass, REDIS_PASSWORD or REDIS_PASSWORD_FILE. Without one, the node
serves only the loopback interface, unless protected-mode is no.

Settings for which Redis has no directive come from REPLD_… variables and the file in REPLD_CONFIG.
` + printConfigFlag + ` checks the directives and prints the equivalent repld.yml, instead of starting the
node. It changes nothing, so Redis may still run.`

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
				return a.printRedisVersion()
			}
			r := &redisCommand{app: a, args: args}
			run := r.run
			if i := slices.Index(args, printConfigFlag); i >= 0 {
				r.args = slices.Delete(args, i, i+1)
				run = r.printConfig
			}
			if redisconf.ReadsStdin(r.args) {
				var err error
				if r.input.Stdin, err = io.ReadAll(cmd.InOrStdin()); err != nil {
					return fmt.Errorf("read the configuration from standard input: %w", err)
				}
			}
			return run()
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

// printRedisVersion prints the version that clients are told, in the form that fixtures parse.
func (a *app) printRedisVersion() error {
	told := resp.DefaultRedisVersion
	if c, _ := config.Load(config.LoadOptions{File: a.file, WithoutSecrets: true}); c != nil {
		told = c.Client.RedisVersion
	}
	_, err := fmt.Fprintf(a.out, "Redis server v=%s sha=00000000:0 malloc=go bits=%d build=repld %s\n",
		told, strconv.IntSize, buildVersion())
	return err
}

func (a *redisCommand) run() error {
	r, err := a.translate()
	if err != nil {
		_, err = a.check(r, err)
		return err
	}
	detach := r.Daemonize && mayDetach()
	if detach {
		if err := a.checkDetachable(r); err != nil {
			return err
		}
	}
	// Invalid settings must not reserve the directory.
	given := r.Files
	c, err := a.loadSettings(r, given.Locate)
	if err != nil {
		return err
	}
	if err := checkHardLinks(r, c); err != nil {
		return err
	}
	if c, err = a.loadSettings(r, given.Claim); err != nil {
		return err
	}
	if detach {
		return startDetached(append([]string{redisServer}, a.args...), a.input.Stdin)
	}
	starter := starterPipe()
	err = a.serve(r, c, starter)
	if errors.Is(err, syscall.EADDRINUSE) { // fixtures then try another port
		announce(a.out, c.Log.Format, "Could not create server TCP listening socket: "+
			"bind: Address already in use")
	}
	if err != nil {
		starter.report(err.Error())
	}
	return err
}

// readyText has the words of Redis that scripts and test fixtures wait for.
const readyText = "Ready to accept connections"

func (a *redisCommand) serve(r *redisconf.Config, c *config.Config, s starter) error {
	r.Files.Umask = fs.FileMode(syscall.Umask(privateUmask))
	if r.LogFile != "" {
		a.err = logFile{r.LogFile, r.Files.Umask}
		if _, err := a.err.Write(nil); err != nil {
			return logFileError(err)
		}
	}
	pid := pidFile(r.PIDFile)
	defer pid.remove()
	a.redis = &daemon.Redis{Directives: r.Reported, Modules: r.Modules}
	a.redis.Schedule = r.Schedule
	a.nextStart = a.watchDirectives(r)
	starting, started := context.WithCancel(context.Background())
	defer started()
	a.onRunning = func(log *slog.Logger) {
		if err := pid.write(); err != nil { // as in Redis, this does not prevent the start
			log.Warn("pidfile not written", "error", err)
		}
		started()
		where := []any{"tcp", cmp.Or(c.Client.TCP, c.Client.ForwardListen)}
		if len(c.Client.Bind) > 0 {
			where = append(where, "bind", strings.Join(c.Client.Bind, " "))
		}
		log.Info(readyText, where...)
		announce(a.out, c.Log.Format, readyText+" "+transport(r))
		s.report(startedReport)
	}
	err := a.runProcess(c, func(ctx context.Context, p *daemon.Process) (err error) {
		go p.ExtendStart(starting)
		defer p.EndLoading()
		logTranslation(p.Logger(), r)
		a.redis.Imported, err = importOnce(ctx, p, r, c)
		if ctx.Err() != nil && errors.Is(err, context.Canceled) {
			p.Logger().Info("stopped during the import; the next start repeats it")
			return nil
		}
		if err != nil {
			return err
		}
		a.redis.Dir = r.Files
		return p.Run(ctx, c, a.load)
	})
	if err != nil && r.LogFile != "" {
		fmt.Fprintln(a.err, "repld:", err)
	}
	return err
}

// transport returns the word with which Redis ends its ready line.
func transport(r *redisconf.Config) string {
	switch {
	case r.Reported["port"] != "0":
		return "tcp"
	case r.Reported["tls-port"] != "0":
		return "tls"
	}
	return "unix"
}

func logTranslation(log *slog.Logger, r *redisconf.Config) {
	log.Info("started as redis-server; each write is on disk before its reply",
		"data", r.Files.Data(), "save", r.Schedule.String())
	if len(r.Ignored) > 0 {
		log.Info("ignoring directives of Redis that repld does not use",
			"directives", strings.Join(r.Ignored, " "))
	}
	for _, w := range r.Warnings {
		log.Warn("configuration warning", "what", w)
	}
	if used, _ := r.Files.HasData(); !used && r.Files.IsFurtherInstance() {
		log.Warn("an instance with another dbfilename uses this directory, so this one gets "+
			"its own data; to use the existing data, set its dbfilename", "data", r.Files.Data())
	}
}

// withRedisHint adds the remedy to an error about a flag or argument, which may be one of Redis.
func withRedisHint(err error) error {
	return fmt.Errorf("%w\nTo start with the arguments of Redis, run repld redis-server "+
		"[redis.conf] [--port 6379 ...]. For a repld.yml, run repld --config FILE", err)
}
