package commands

import "cmp"

// Commands on keys of any type.

func KeyCommands() []*Command {
	const multi = "request_policy:multi_shard response_policy:agg_sum"
	const all = "request_policy:all_shards response_policy:all_succeeded"
	const tip = "nondeterministic_output"
	object := func(name, doc string, do func(*Call) error) *Command {
		return &Command{Name: name, Arity: 3, Flags: Read, Keys: Key2, Specs: "RO", Tips: tip, Group: "generic", Doc: doc, Do: do}
	}
	group := []*Command{
		{Name: "del", Arity: -2, Flags: Write, Keys: KeysAll, Specs: "RM delete", Tips: multi, Since: "1.0.0", Doc: "Deletes keys.", Do: cmdDel},
		{Name: "unlink", Arity: -2, Flags: Write | Fast, Keys: KeysAll, Specs: "RM delete", Tips: multi, Since: "4.0.0", Doc: "Deletes keys (the same as DEL here).", Do: cmdDel},
		{Name: "exists", Arity: -2, Flags: Read | Fast | Pin, Keys: KeysAll, Specs: "RO", Tips: multi, Since: "1.0.0", Doc: "Counts the keys that exist.", Do: cmdExists},
		{Name: "type", Arity: 2, Flags: Read | Fast, Keys: Key1, Specs: "RO", Since: "1.0.0", Doc: "Returns the type of the value at a key.", Do: cmdType},
		{Name: "touch", Arity: -2, Flags: Read | Fast | Pin, Keys: KeysAll, Specs: "RO", Tips: multi, Since: "3.2.1", Doc: "Counts the keys that exist.", Do: cmdTouch},
		{Name: "rename", Arity: 3, Flags: Write, Keys: KeyPair, Specs: "RW access delete|OW update", Since: "1.0.0", Doc: "Renames a key, replacing the target.", Do: cmdRename},
		{Name: "renamenx", Arity: 3, Flags: Write | Fast, Keys: KeyPair, Specs: "RW access delete|OW insert", Since: "1.0.0", Doc: "Renames a key if the target does not exist.", Do: cmdRenameNX},
		{Name: "copy", Arity: -3, Flags: Write | DenyOOM, Keys: KeyPair, Specs: "RO access|OW update", Since: "6.2.0", Doc: "Copies a key.", Do: cmdCopy},
		{Name: "keys", Arity: 2, Flags: Read | Dangerous | Unbatched, Tips: "request_policy:all_shards nondeterministic_output_order", Since: "1.0.0", Doc: "Returns the keys that match a pattern.", Do: cmdKeys},
		{Name: "randomkey", Arity: 1, Flags: Read | Pin | Unbatched, Tips: "request_policy:all_shards nondeterministic_output", Since: "1.0.0", Doc: "Returns a random key.", Do: cmdRandomKey},
		{Name: "scan", Arity: -2, Flags: Read | Unbatched, Tips: "nondeterministic_output request_policy:special", Since: "2.8.0", Doc: "Iterates over the keys of the database.", Do: cmdScan},
		{Name: "flushdb", Arity: -1, Flags: Write | Dangerous | Audited, Tips: all, Since: "1.0.0", Doc: "Deletes all keys of the database.", Do: cmdFlushDB},
		{Name: "flushall", Arity: -1, Flags: Write | Dangerous | Audited, Tips: all, Since: "1.0.0", Doc: "Deletes all keys of all databases.", Do: cmdFlushAll},
		{Name: "move", Arity: 3, Flags: Write | Fast, Keys: Key1, Specs: "RW access update", Since: "1.0.0", Doc: "Moves a key to another database.", Do: cmdMove},
		{Name: "swapdb", Arity: 3, Flags: Write | Fast | Dangerous | Audited, Since: "4.0.0", Doc: "Swaps two databases.", Do: cmdSwapDB},
		{Name: "dbsize", Arity: 1, Flags: Read | Fast, Tips: "request_policy:all_shards response_policy:agg_sum", Since: "1.0.0", Doc: "Counts the keys of the database.", Do: cmdDBSize},
		{Name: "kv.range", Arity: -3, Flags: Read | Unbatched, Since: "1.0.0", Doc: "Returns string keys and their values in byte order of the keys: KV.RANGE start end [LIMIT n] [REV]. The start is inclusive and the end is exclusive; - and + mean unbounded.", Do: cmdKVRange},
		{Name: "object", Arity: -2, Flags: NoCategories, Since: "2.2.3", Doc: "Describes how values are stored.", Do: FailMissingSubcommand, Subs: []*Command{
			object("encoding", "Returns the encoding that Redis would use.", cmdObjectEncoding),
			object("freq", "Refused: there is no LFU policy.", cmdObjectFreq),
			object("idletime", "Returns 0 for a key that exists.", cmdObjectIdleTime),
			object("refcount", "Returns 1 for a key that exists.", cmdObjectRefCount),
			HelpSubcommand("generic"),
		}},
	}
	for _, c := range group {
		if len(c.Subs) > 0 {
			c.Group = "generic"
		}
	}
	return WithDocGroup("generic", group)
}

func ExpiryCommands() []*Command {
	set := func(name, since, doc string) *Command {
		return &Command{Name: name, Arity: -3, Flags: Write | Fast, Keys: Key1, Specs: "RW update", Since: since, Doc: doc, Do: cmdExpire}
	}
	get := func(name, since, tips, doc string) *Command {
		return &Command{Name: name, Arity: 2, Flags: Read | Fast, Keys: Key1, Specs: "RO access", Since: since, Tips: tips, Doc: doc, Do: cmdTTL}
	}
	return WithDocGroup("generic", []*Command{
		set("expire", "1.0.0", "Sets the expiry of a key, seconds from now."),
		set("pexpire", "2.6.0", "Sets the expiry of a key, milliseconds from now."),
		set("expireat", "1.2.0", "Sets the expiry of a key, unix seconds."),
		set("pexpireat", "2.6.0", "Sets the expiry of a key, unix milliseconds."),
		get("ttl", "1.0.0", "nondeterministic_output", "Returns the seconds until a key expires."),
		get("pttl", "2.6.0", "nondeterministic_output", "Returns the milliseconds until a key expires."),
		get("expiretime", "7.0.0", "", "Returns the unix seconds at which a key expires."),
		get("pexpiretime", "7.0.0", "", "Returns the unix milliseconds at which a key expires."),
		{Name: "persist", Arity: 2, Flags: Write | Fast, Keys: Key1, Specs: "RW update", Since: "2.2.0", Doc: "Removes the expiry of a key.", Do: cmdPersist},
	})
}

func WithDocGroup(name string, list []*Command) []*Command {
	for _, c := range list {
		c.Group = cmp.Or(c.Group, name)
	}
	return list
}

func HelpSubcommand(group string) *Command {
	return &Command{Name: "help", Arity: 2, Flags: Loading | Stale, Group: group, Doc: "Lists the subcommands.", Do: cmdHelp}
}

// IntrospectionCommand returns COMMAND and its subcommands.
func IntrospectionCommand() *Command {
	const quiet, order = Loading | Stale, "nondeterministic_output_order"
	return &Command{Name: "command", Arity: -1, Flags: quiet, Tips: order, Group: "connection", Since: "2.8.13", Doc: "Describes all commands.", Do: cmdCommand, Subs: []*Command{
		{Name: "count", Arity: 2, Flags: quiet, Doc: "Counts the commands.", Do: cmdCommandCount},
		{Name: "info", Arity: -2, Flags: quiet, Tips: order, Doc: "Describes commands.", Do: cmdCommandInfo},
		{Name: "docs", Arity: -2, Flags: quiet, Tips: order, Doc: "Returns the documentation of commands.", Do: cmdCommandDocs},
		{Name: "list", Arity: -2, Flags: quiet, Tips: order, Doc: "Lists command names.", Do: cmdCommandList},
		{Name: "getkeys", Arity: -4, Flags: quiet, Doc: "Returns the keys of a command line.", Do: cmdCommandGetKeys},
		{Name: "getkeysandflags", Arity: -4, Flags: quiet, Doc: "Returns the keys of a command line and their access flags.", Do: cmdCommandGetKeys},
		HelpSubcommand(""),
	}}
}
