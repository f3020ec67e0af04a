package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"repld/internal/base/aligntick"
	"repld/internal/node"
	"repld/internal/operate/config"
	"repld/internal/redis/commands"
)

// Redis describes the Redis whose place the node of a process takes.
type Redis struct {
	node.RedisOptions
	Directives map[string]string  // for CONFIG GET
	Modules    []*commands.Module // to enable
}

func (r *Redis) configure(o *node.Options, c *config.Config) {
	o.Redis = &r.RedisOptions
	o.Redis.StopSave = c.Stop.Timeout / 2
	o.Client.Directives = r.Directives
	o.GrownFromOneNode = len(c.Peers)+len(c.Join) > 0
	o.SmallFootprint = !r.Dir.Replicated
	if o.SmallFootprint {
		aligntick.Enable()
	}
	if o.Client.Directives["port"] != "0" || c.Client.TLSCert != "" {
		logProtection(o.Logger, &c.Client)
	}
}

// logProtection says who can use a port without a password, and how to change that.
func logProtection(to *slog.Logger, c *config.Client) {
	isRemote := func(entry string) bool {
		ip, _, _ := config.ParseBind(entry) // the configuration has been checked
		return !ip.IsLoopback()
	}
	switch {
	case c.RequiresLogin():
	case c.ProtectedMode != config.ProtectedOn && c.TLSCA != "":
	case c.ProtectedMode != config.ProtectedOn:
		to.Warn("protected mode is off and there is no password, so everyone who can reach the " +
			"port can read and change all data. Set one with --requirepass or REDIS_PASSWORD")
	case len(c.Bind) == 0 || slices.ContainsFunc(c.Bind, isRemote):
		to.Warn(protectedModeText)
	default:
		to.Info(protectedModeText)
	}
}

const startExtension = 30 * time.Second

// ExtendStart keeps systemd from ending a long start, such as an import, until ctx ends.
func (p *Process) ExtendStart(ctx context.Context) {
	for notify := p.notifier(); notify.enabled(); {
		notify.send(fmt.Sprint("EXTEND_TIMEOUT_USEC=", startExtension.Microseconds()))
		select {
		case <-time.After(startExtension / 10):
		case <-ctx.Done():
			return
		}
	}
}
