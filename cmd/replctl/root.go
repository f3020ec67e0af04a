package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/archive"
	"repld/internal/base/build"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/operate/escape"
	"repld/internal/operate/manpage"
)

// ioStreams holds standard input, output and error.
type ioStreams struct {
	in       io.Reader
	out, err io.Writer
}

// app holds the state that all commands share: the streams and the global flags.
type app struct {
	ioStreams           // for text; terminal control characters are escaped
	rawOut    io.Writer // unescaped standard output, for binary data
	terminal  io.Writer // standard error, for progress bars
	config    string
	socket    string
	group     string
	format    string
	timeout   time.Duration
	now       func() time.Time
	byGroup   map[string]any // the results that allGroups.sections collects
	turn      *turn          // nil unless allGroups.sections runs the command
	args      []string       // the command line
	// oneOfAll is set if the command runs for each group in turn, because it has no --group.
	oneOfAll bool
	parsed   bool       // the command line was parsed successfully
	bar      bool       // the cursor is at the end of a progress bar
	progress sync.Mutex // held by showProgress
	phase    progressPhase
	// root is the directory under which packages put their sockets: "/", except in tests.
	root          string
	configWarning sync.Once
}

// execute runs one command line and returns the exit code.
func execute(ctx context.Context, s ioStreams, args []string) int {
	return newApp(s).run(ctx, args)
}

func newApp(s ioStreams) *app {
	return &app{ioStreams: ioStreams{in: s.in, out: escape.Writer(s.out), err: escape.Writer(s.err)}, rawOut: s.out, terminal: s.err, now: time.Now, root: "/"}
}

func (a *app) run(ctx context.Context, args []string) int {
	a.args = args
	root := newRoot(a)
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	if err != nil && !a.parsed {
		err = usageError("%v", err) // cobra rejected the command line
	}
	if needed, ok := errors.AsType[*groupNeededError](err); ok {
		err = a.withoutGroup(ctx, cmd, needed)
	}
	return a.reportError(a.adviseStart(err))
}

// reportError prints err, if it has a message, and returns its exit code.
func (a *app) reportError(err error) int {
	a.endProgressBar()
	var coded *exitCodeError
	if err != nil && (!errors.As(err, &coded) || coded.err != nil) {
		fmt.Fprintln(a.err, "replctl:", err)
		if admin.IsUnknownRequest(err) {
			fmt.Fprintln(a.err, "A node is older than this replctl. Use the replctl of its release, "+
				"or upgrade it: docs/operating/upgrade.md")
		}
	}
	return exitCodeOf(err)
}

func newRoot(a *app) *cobra.Command {
	root := &cobra.Command{
		Use:   "replctl",
		Short: "Operate a repld cluster",
		Long: `replctl inspects and controls a repld cluster. The commands of daily use are:

  replctl status       show the active, the standbys and any alarms
  replctl doctor       find problems in the setup, each with its fix
  replctl events       show what has happened
  replctl switchover   make a standby the active, without losing a write
  replctl drain        prepare this node for a restart
  replctl backup       take, list and check backups

It connects to the admin socket of any node, which the help calls the local node.
The socket is taken from --socket, then REPLD_ADMIN_SOCKET, then the node's configuration
(--config, REPLD_CONFIG, or ` + defaultConfig + `). Without these, it finds a repld dev or
repld redis-server that runs in the current directory. Outside the directory of any node, it also
finds the latter in /var/lib/redis or /data. If several may be meant, even stopped ones, it asks
for --socket.

` + exitHelp,
		Version: buildVersion(),
		Example: `  replctl status
  replctl promote b --plan
  replctl switchover
  replctl verify
  replctl log grep 'cart:*' --since 1h`,
		SilenceUsage: true, SilenceErrors: true,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			a.parsed = true
			a.findNode()
			if cmd.Name() != "wait" { // see awaitNodeFound
				a.findInstalledSocket()
			}
			archive.AdoptCredentials(a.config)
			return errors.Join(a.checkExplicitFlags(cmd), a.checkGlobalFlags(),
				a.checkRepeatedFlags(cmd))
		},
	}
	root.SetIn(a.in)
	root.SetOut(a.out)
	root.SetErr(a.err)
	f := root.PersistentFlags()
	f.StringVar(&a.config, "config", os.Getenv("REPLD_CONFIG"), "configuration `file` of a node, to find its socket or data")
	f.StringVar(&a.socket, "socket", os.Getenv("REPLD_ADMIN_SOCKET"), "admin socket `path` of a node")
	f.StringVar(&a.group, "group", "", "`name` of the group, if the node has several (default: the one named default; without it, a read-only command covers all)")
	f.StringVarP(&a.format, "output", "o", formatTable, "table, json or yaml")
	f.DurationVar(&a.timeout, "timeout", 0, "stop waiting after this time; an operation that the node has started continues (default, or 0: no limit)")
	task := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, cmd := range commands {
			cmd.GroupID = title
		}
		root.AddCommand(commands...)
	}
	task("Set up a cluster", a.initCmd(), a.certsCmd(), a.userCmd(), a.nodeCmd(), a.groupCmd(),
		a.namesFolderUpdate(a.rebalanceCmd()), newReshardCmd(a), a.upgradeCmd())
	task("Monitor", a.statusCmd(), a.slotsCmd(), a.doctorCmd(), a.usageCmd(), a.hotKeysCmd(),
		a.eventsCmd(), a.historyCmd(), a.watchCmd(), a.logCmd())
	task("Change the active", a.switchoverCmd(), a.promoteCmd(), a.demoteCmd(), a.pauseCmd(), a.resumeCmd())
	task("Reload or restart a node", a.reloadCmd(), a.mayStopCmd(), a.drainCmd(), a.waitCmd())
	task("Back up and migrate", a.backupCmd(), a.checkpointsCmd(), a.importCmd(), a.exportCmd())
	task("Recover data", a.restoreCmd(), a.holdCmd(), a.releaseCmd(), a.divergedCmd(), a.salvageCmd(),
		a.reseedCmd())
	task("Verify and maintain", a.verifyCmd(), a.compactCmd(), a.purgeCmd(),
		a.receiptCmd(), a.drillCmd(), a.tortureCmd())
	task("Used by Kubernetes and Pacemaker", a.podRoleCmd(), a.podUpdateCmd(),
		a.podCredentialsCmd(), a.podClaimCmd(), a.resourceCmd())
	for _, cmd := range root.Commands() {
		if name := cmd.Name(); name == "switchover" || name == "promote" {
			cmd.SuggestFor = []string{"failover"}
		}
	}
	root.AddCommand(a.versionCmd(), manpage.Command(root))
	a.registerNodeCompletion(root)
	return root
}

// defaultConfig is the configuration path used by the packages and the systemd unit.
const defaultConfig = config.InstalledFile

func (a *app) checkGlobalFlags() error {
	switch a.format {
	case formatTable, formatJSON, formatYAML:
	default:
		return usageError("-o %s: want table, json or yaml", a.format)
	}
	if a.timeout < 0 {
		return usageError("--timeout %v is negative", a.timeout)
	}
	return nil
}

// client returns a client for the node that the global flags name.
func (a *app) client() (*admin.Client, error) {
	path, err := a.adminSocket()
	if err != nil {
		return nil, err
	}
	return admin.NewClient(path), nil
}

// groupConfig returns the settings of the selected group.
func (a *app) groupConfig() (*config.Config, error) {
	c, err := a.loadConfig()
	if err != nil {
		return c, err
	}
	if c, err = c.ForGroup(a.group); err != nil {
		return nil, usageError("%v (use --group NAME)", err)
	}
	return c, nil
}

// withTimeout applies --timeout.
func (a *app) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if a.timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, a.timeout)
}

// withNode calls fn with an admin client and a context limited by --timeout. The client addresses
// the group in --group, or else the whole node.
func (a *app) withNode(ctx context.Context, fn func(ctx context.Context, c *admin.Client) error) error {
	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := a.withTimeout(ctx)
	defer cancel()
	if c, err = a.groupClient(ctx, c); err != nil {
		return err
	}
	return fn(ctx, c)
}

// withClient is like withNode, for a request to one group.
func (a *app) withClient(ctx context.Context, fn func(ctx context.Context, c *admin.Client) error) error {
	return a.withNode(ctx, func(ctx context.Context, c *admin.Client) error {
		if err := a.requireGroup(ctx, c); err != nil {
			return err
		}
		return fn(ctx, c)
	})
}

func (a *app) versionCmd() *cobra.Command {
	return &cobra.Command{Use: "version", Short: "Print the version", RunE: func(*cobra.Command, []string) error {
		fmt.Fprintln(a.out, "replctl", buildVersion())
		return nil
	}}
}

// version is set by the linker (see the Makefile).
var version string

func buildVersion() string { return build.Version(version) }
