package acl

import (
	"strings"

	"repld/internal/redis/commands"
)

// foreign are commands of Redis 7.0 that this server does not have. Files that Redis saved name them, for it writes out what a category was made of. To allow or forbid them changes nothing.
var foreign = strings.Fields(`
	acl|dryrun acl|genpass acl|getuser acl|log asking bgrewriteaof bgsave client|pause client|unpause
	cluster|addslots cluster|addslotsrange cluster|bumpepoch cluster|count-failure-reports cluster|delslots cluster|delslotsrange cluster|failover cluster|flushslots cluster|forget
	cluster|getkeysinslot cluster|meet cluster|replicas cluster|replicate cluster|reset cluster|saveconfig cluster|set-config-epoch cluster|setslot cluster|slaves
	lastsave latency|doctor latency|graph lolwut memory|doctor memory|malloc-stats memory|stats migrate module module|help module|list module|load module|loadex module|unload
	monitor pfdebug pfselftest psync replconf replicaof restore-asking save script|debug slaveof sync`)

// idle are rules of Redis that have no effect here: every payload is checked, and there are no selectors to clear.
var idle = []string{"sanitize-payload", "skip-sanitize-payload", "clearselectors"}

// isOpen reports whether u is the "default" that Redis writes when it asks nobody to log in: on, without a password, allowed everything. That is what "default" is here without a line of its own: so on
// the unix socket, whose permissions say who may connect, while everybody logs in over TCP.
func (u *User) isOpen(t *commands.Table) bool {
	all := u.mayAllKeysAndChannels()
	t.Each(func(c *commands.Command) { all = all && u.Commands[c.Full] })
	return u.Name == "default" && u.On && u.nopass && all
}
