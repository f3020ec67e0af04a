package main

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"repld/internal/base/build"
	"repld/internal/inspect"
	"repld/internal/node"
	"repld/internal/node/daemon"
	"repld/internal/operate/cmdflags"
	"repld/internal/operate/config"
	"repld/internal/operate/logpipe"
	"repld/internal/operate/manpage"
)

// Exit codes.
const (
	exitOK     = 0
	exitFailed = 1 // the node stopped for a reason that it logged
	exitUsage  = 2 // the command line or the configuration is wrong
)

// app holds the state that the subcommands share.
type app struct {
	out, err  io.Writer
	file      string
	installed string             // the file of the package
	onRunning func(*slog.Logger) // called once the node is ready; may be nil
	redis     *daemon.Redis      // nil unless the node is in place of Redis

	nextStart func() (daemon.NextStart, error) // may be nil
}

// runError is an error of a running node, as opposed to one of the command line.
type runError struct{ error }

func (f runError) Unwrap() error { return f.error }

// execute runs one command line and returns the exit code.
func execute(args []string, out, errOut io.Writer) int {
	root := newRoot(&app{out: out, err: errOut, installed: config.InstalledFile})
	root.SetArgs(args)
	root.PersistentPreRun = func(cmd *cobra.Command, _ []string) {
		if cmd.DisableFlagParsing { // the arguments follow the rules of Redis
			return
		}
		for _, name := range cmdflags.Overridden(cmd.Flags(), args) {
			cmdflags.Warn(errOut, name)
		}
	}
	err := root.Execute()
	if err == nil {
		return exitOK
	}
	last := logpipe.New(errOut) // a blocked reader must not prevent the exit
	fmt.Fprintln(last, "repld:", err)
	last.Close()
	var failed runError
	if errors.As(err, &failed) && !errors.Is(err, node.ErrRemoved) {
		// A restart cannot help a removed node.
		return exitFailed
	}
	return exitUsage
}

func newRoot(a *app) *cobra.Command {
	root := &cobra.Command{
		Use:   "repld --config FILE",
		Short: "A Redis-compatible, disk-based database with automatic failover",
		Long: `repld runs one node of a Redis-compatible, disk-based database with synchronous replication and
automatic failover. Connect with any Redis client. Use replctl to inspect and manage the cluster.

Settings come from flags, REPLD_… environment variables, the configuration file and the defaults,
in that order of precedence.

Exit codes: 0 stopped on request, 1 the node failed (see its log), 2 invalid command line or
configuration.`,
		Example: `  repld dev                                         # three nodes on this machine
  repld redis-server --port 6379                    # one node in place of a Redis
  repld agent --from ~/app --socket redis.sock      # a local socket for another machine
  repld --config /etc/repld/repld.yml
  repld --cluster dev --node a --data ./data        # a single node
  repld check-config --config /etc/repld/repld.yml`,
		Version: buildVersion(),
		Args: func(cmd *cobra.Command, args []string) error {
			if err := cobra.NoArgs(cmd, args); err != nil {
				return withRedisHint(err)
			}
			return nil
		},
		SilenceUsage: true, SilenceErrors: true,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.run(cmd) },
	}
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if cmd == root {
			return withRedisHint(err)
		}
		return err
	})
	root.SetOut(a.out)
	root.SetErr(a.err)
	root.PersistentFlags().StringVar(&a.file, "config", os.Getenv("REPLD_CONFIG"), "YAML `file` with the settings (REPLD_CONFIG)")
	config.AddFlags(root.PersistentFlags())
	root.AddCommand(
		&cobra.Command{
			Use:   "run",
			Short: "Run the node (the default command)",
			Args:  cobra.NoArgs,
			RunE:  func(cmd *cobra.Command, _ []string) error { return a.run(cmd) },
		},
		&cobra.Command{Use: "check-config", Short: "Validate the configuration", Args: cobra.NoArgs,
			Long: `Load the configuration and report all problems, without starting the node. The exit code is 0 if
the configuration is valid and 2 if it is not. The default file is ` + config.InstalledFile + `.

The check is stricter than a start: it also rejects settings that have no effect or would fail when
needed. Under systemd (ExecStartPre) these are only warnings, so that they do not keep a node down.`,
			RunE: func(cmd *cobra.Command, _ []string) error { return a.checkConfig(cmd, !isJournalStream(os.Stderr)) }},
		&cobra.Command{Use: "print-config", Short: "Print the effective settings and the source of each", Args: cobra.NoArgs,
			RunE: func(cmd *cobra.Command, _ []string) error {
				a.defaultToInstalled(cmd)
				c, err := a.loadConfig(cmd)
				if err != nil {
					return err
				}
				text, err := c.EffectiveYAML()
				if err != nil {
					return err
				}
				_, err = a.out.Write(text)
				return err
			}},
		&cobra.Command{Use: "version", Short: "Print the version", Args: cobra.NoArgs, RunE: func(*cobra.Command, []string) error {
			_, err := fmt.Fprintln(a.out, "repld", buildVersion())
			return err
		}},
		a.agentCmd(),
		a.devCmd(),
		a.redisServerCmd(),
		a.witnessCmd(),
		manpage.Command(root),
	)
	shortenHelp(root)
	return root
}

// checkConfig reports all problems in the configuration and the files that it names. Unless strict
// is set, problems that do not prevent a start are only warnings.
func (a *app) checkConfig(cmd *cobra.Command, strict bool) error {
	a.defaultToInstalled(cmd)
	c, err := config.Load(config.LoadOptions{File: a.file, Flags: cmd.Flags(), Strict: strict, Members: inspect.ReadMembers})
	if c == nil {
		return err
	}
	warnings, bad := daemon.CheckFiles(c, strict)
	err = errors.Join(err, bad)
	for _, w := range slices.Concat(c.Warnings, warnings) {
		fmt.Fprintln(a.err, "warning:", w)
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(a.out, "ok: node %s of cluster %s, %d peers\n", c.Node, c.Cluster, len(c.OtherPeers()))
	return nil
}

// defaultToInstalled selects the installed file, as replctl does, unless there is another file or
// the flags and the environment describe a node.
func (a *app) defaultToInstalled(cmd *cobra.Command) {
	if a.file != "" {
		return
	}
	if cmd.Flags().Changed("config") {
		fmt.Fprintf(a.err, "warning: --config is empty, so no file is read; omit it for %s\n", a.installed)
		return
	}
	if c, _ := a.loadConfig(cmd); c == nil || (c.Cluster != "" && c.Node != "" && c.Data != "") {
		return
	}
	if _, err := os.Stat(a.installed); !errors.Is(err, os.ErrNotExist) {
		a.file = a.installed
	}
}

func (a *app) loadConfig(cmd *cobra.Command) (*config.Config, error) {
	return config.Load(config.LoadOptions{File: a.file, Flags: cmd.Flags(), Members: inspect.ReadMembers})
}

// version is set by the linker (see the Makefile).
var version string

func buildVersion() string { return build.Version(version) }
