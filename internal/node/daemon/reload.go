package daemon

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"repld/failover"
	"repld/failover/etcdstore"
	"repld/internal/group"
	"repld/internal/node"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/redis/server"
)

// changesIn compares the settings of the group with all, the configuration of its node.
func (d *daemon) changesIn(all *config.Config) admin.SettingChanges {
	next, err := all.ForGroup(d.config.Group)
	if err != nil {
		return admin.SettingChanges{Restart: []string{"groups"}}
	}
	_, changes := d.effectiveConfig.Load().Reload(next)
	var listed failover.Roster
	for _, p := range next.Peers {
		listed = append(listed, peerOf(p))
	}
	namesMembers := func(key string) bool { return key == "peers" || key == "join" }
	if slices.ContainsFunc(changes.Restart, namesMembers) && d.member.UsesPeers(listed) {
		changes.Restart = slices.DeleteFunc(changes.Restart, namesMembers)
	}
	return changes
}

// reload applies the settings of the group that can change at run time. Invalid users and
// certificates keep their old values and do not block the rest; [fileWatcher.check] reports them.
func (d *daemon) reload(all *config.Config) (failed error) {
	listed, err := all.ForGroup(d.config.Group)
	if err != nil {
		return fmt.Errorf("group %s is no longer in the configuration, so it keeps its settings "+
			"and users: list it again, or restart the node to stop it", d.config.Group)
	}
	next := new(*listed)
	before := d.effectiveConfig.Load()
	users, err := loadACL(next)
	if err != nil {
		d.logger.Error("users not reloaded, the old ones stay in force", "error", err)
		next.Client.ACL, next.Client.ACLFile = before.Client.ACL, before.Client.ACLFile
	}
	now, _ := before.Reload(next)
	d.setEffectiveConfig(now)
	if now.Client.Password != next.Client.Password && !now.Client.RequiresLogin() {
		d.logger.Warn("the new password is not in force: clients need none until a restart")
	}

	if n := d.member.SetPasswords(server.Secret(now.Client.Password), server.Secret(now.Sentinel.Password)); n > 0 {
		d.logger.Info("client password reloaded", "connections_closed", n)
	}
	if d.data != nil {
		if users != nil && before.Client.ACL != "" {
			var closed int
			closed, failed = d.data.SetACL(users)
			d.logger.Info("users reloaded", "file", now.Client.ACLFile, "connections_closed", closed)
		}
		limits := node.Limits{
			Clients:  d.maxClients(now),
			Idle:     now.Client.IdleTimeout,
			Script:   now.Limits.Script,
			BulkRate: int64(now.Limits.BulkRate),
			Size:     group.SizeLimit(now.Limits, now.Evict),
		}
		if err := d.data.SetLimits(limits); err != nil {
			failed = errors.Join(failed, fmt.Errorf("client limits: %w", err))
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
	if changes := d.changesIn(all); len(changes.Restart) > 0 {
		d.logger.Warn("some changed settings take effect only after a restart",
			"settings", strings.Join(changes.Restart, ", "))
	}
	return failed
}
