package acl

import (
	"strings"

	"repld/internal/redis/commands"
)

// unsupportedCommands lists Redis 7.0 commands that an ACL file may name even if this server does
// not have them. They appear in files saved by Redis, which expands categories into commands.
// Allowing or denying a missing command has no effect.
var unsupportedCommands = strings.Fields(`
	acl|dryrun acl|genpass acl|getuser acl|log asking bgrewriteaof bgsave client|pause client|unpause
	cluster|addslots cluster|addslotsrange cluster|bumpepoch cluster|count-failure-reports cluster|delslots cluster|delslotsrange cluster|failover cluster|flushslots cluster|forget
	cluster|getkeysinslot cluster|meet cluster|replicas cluster|replicate cluster|reset cluster|saveconfig cluster|set-config-epoch cluster|setslot cluster|slaves
	lastsave latency|doctor latency|graph lolwut memory|doctor memory|malloc-stats memory|stats migrate module module|help module|list module|load module|loadex module|unload
	monitor pfdebug pfselftest psync replconf replicaof restore-asking save script|debug slaveof sync`)

// ignoredRules lists Redis rules that have no effect here: every payload is checked, and there are
// no selectors to clear.
var ignoredRules = []string{"sanitize-payload", "skip-sanitize-payload", "clearselectors"}

// isOpenDefault reports whether u is the "default" user that Redis writes when it requires no
// authentication: enabled, without a password, and unrestricted. Such a line is treated as absent.
// The default user then has that access on the unix socket, whose file permissions control who may
// connect, while all TCP clients must authenticate.
func (u *User) isOpenDefault(t *commands.Table) bool {
	all := u.mayAccessAllKeysAndChannels()
	t.Each(func(c *commands.Command) { all = all && u.Commands[c.Full] })
	return u.Name == "default" && u.On && u.nopass && all
}
