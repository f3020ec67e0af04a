package acl

import (
	"slices"
	"strings"

	"repld/internal/redis/commands"
)

// unsupportedCommands lists the categories and commands of Redis 8.8 and Valkey 9.1 that an ACL
// file may name even if this server does not have them. Allowing or denying them has no effect.
var unsupportedCommands = strings.Fields(`
	@array @bloom @cms @cuckoo @json @search @tdigest @timeseries @topk
	arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget
	armset arnext arop arring arscan arseek arset asking client|capa
	client|import-source clusterscan cluster|addslots cluster|addslotsrange cluster|bumpepoch
	cluster|cancelslotmigrations cluster|count-failure-reports cluster|delslots
	cluster|delslotsrange cluster|failover cluster|flushslot cluster|flushslots cluster|forget
	cluster|getkeysinslot cluster|getslotmigrations cluster|meet cluster|migrateslots
	cluster|migration cluster|myshardid cluster|replicas cluster|replicate cluster|reset
	cluster|saveconfig cluster|set-config-epoch cluster|setslot cluster|slaves
	cluster|slot-stats cluster|syncslots commandlog commandlog|get commandlog|help
	commandlog|len commandlog|reset delex delifeq digest hotkeys hotkeys|get hotkeys|help
	hotkeys|reset hotkeys|start hotkeys|stop increx latency|doctor latency|graph lolwut
	memory|doctor memory|malloc-stats memory|stats migrate module|help module|load module|loadex
	module|unload msetex pfdebug pfselftest restore-asking script|debug script|show trimslots
	vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim
	xackdel xcfgset xdelex xidmprecord xnack`)

// modulePrefixes begin the commands of the modules that come with Redis 8, as in JSON.GET.
var modulePrefixes = strings.Fields("bf cf cms ft json tdigest topk ts")

func isUnsupported(name string) bool {
	prefix, _, dotted := strings.Cut(name, ".")
	return slices.Contains(unsupportedCommands, name) || dotted && slices.Contains(modulePrefixes, prefix)
}

// ignoredRules lists rules that have no effect here: every payload is checked, there are no
// selectors to clear, and every user may use all databases.
var ignoredRules = []string{"sanitize-payload", "skip-sanitize-payload", "clearselectors", "alldbs"}

// isOpenDefault reports whether u is the "default" user that Redis writes when it requires no
// authentication: enabled, without a password, and unrestricted. Such a line is treated as absent.
// The default user then has that access on the unix socket, whose file permissions control who may
// connect, while all TCP clients must authenticate.
func (u *User) isOpenDefault(t *commands.Table) bool {
	all := u.mayAccessAllKeysAndChannels()
	t.Each(func(c *commands.Command) { all = all && u.Commands[c.Full] })
	return u.Name == "default" && u.On && u.nopass && all
}
