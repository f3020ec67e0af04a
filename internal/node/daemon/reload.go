package daemon

import (
	"slices"
	"strings"

	"repld/failover/etcdstore"
	"repld/internal/group"
	"repld/internal/node"
	"repld/internal/redis/server"
)

// reload rereads the configuration, applies the settings that can change at run time, and reports
// those that need a restart. A setting that cannot be applied keeps its old value and does not
// block the others.
func (d *daemon) reload() {
	next, err := d.load()
	if err != nil {
		d.logger.Error("configuration not reloaded", "error", err)
		return
	}
	if !slices.Equal(next.GroupNames(), d.config.GroupNames()) || len(next.Groups) != len(d.config.Groups) {
		d.logger.Warn("the list of groups has changed; restart repld to apply it")
		return
	}
	if d.member == nil {
		return // each group reloads itself
	}
	before := d.effectiveConfig.Load()
	users, err := loadACL(next)
	if err != nil {
		d.logger.Error("users not reloaded, the old ones stay in force", "error", err)
		next.Client.ACL, next.Client.ACLFile = before.Client.ACL, before.Client.ACLFile
		users = nil
	}
	now, waiting := before.Reload(next)
	d.setEffectiveConfig(now)
	if now.Client.Password != next.Client.Password {
		if now.Client.PasswordFile == next.Client.PasswordFile { // no setting shows the change
			waiting = append(waiting, "requirepass")
		}
		if !now.Client.RequiresLogin() {
			d.logger.Warn("the new password is not in force: clients need none until a restart")
		}
	}

	if n := d.member.SetPasswords(server.Secret(now.Client.Password), server.Secret(now.Sentinel.Password)); n > 0 {
		d.logger.Info("client password reloaded", "connections_closed", n)
	}
	if d.data != nil {
		if users != nil && before.Client.ACL != "" {
			d.logger.Info("users reloaded", "file", now.Client.ACLFile, "connections_closed", d.data.SetACL(users))
		}
		limits := node.Limits{
			Clients:  d.maxClients(now),
			Idle:     now.Client.IdleTimeout,
			Script:   now.Limits.Script,
			BulkRate: int64(now.Limits.BulkRate),
			Size:     group.SizeLimit(now.Limits, now.Evict),
		}
		if err := d.data.SetLimits(limits); err != nil {
			d.logger.Error("client limits not reloaded", "error", err)
		}
	}
	if now.Limits.Processors != before.Limits.Processors {
		d.process.limitProcessors(now)
	}
	d.member.SetHooks(now.Hooks)
	if s, ok := d.token.(*etcdstore.Store); ok {
		if err := s.SetPassword(now.Token.Etcd.Password); err != nil {
			d.logger.Warn("connection to etcd with the old password not closed cleanly", "error", err)
		}
	}
	d.process.o.LogLevel.Set(levelOf(now.Log.Level))
	_ = d.member.ReloadCertificates() // it reports its own errors
	d.pendingRestart.Set(waiting)     // last, so an observer finds the rest already applied
	d.logger.Info("configuration reloaded", "log_level", now.Log.Level)
	if len(waiting) > 0 {
		d.logger.Warn("some changed settings take effect only after a restart", "settings", strings.Join(waiting, ", "))
	}
}
