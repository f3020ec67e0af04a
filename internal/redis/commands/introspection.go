package commands

import (
	"math/bits"
	"strings"

	"repld/internal/redis/glob"
)

// Categories returns the ACL categories of the command.
func (c *Command) Categories() []string {
	var list []string
	if c.Has(Write) && !c.Has(HideAccess) {
		list = append(list, "@write")
	}
	if c.Has(Read) && !c.Has(HideAccess|SkipMonitor) {
		list = append(list, "@read")
	}
	if c.Has(Admin) {
		list = append(list, "@admin")
	}
	if c.Has(Admin | Dangerous) {
		list = append(list, "@dangerous")
	}
	if c.Has(Fast) {
		list = append(list, "@fast")
	} else {
		list = append(list, "@slow")
	}
	if c.ACLCategories != "" {
		return append(list, strings.Fields(c.ACLCategories)...)
	}
	if c.Has(NoCategories) {
		return list
	}
	switch c.Group {
	case "generic":
		list = append(list, "@keyspace")
	case "transactions":
		list = append(list, "@transaction")
	case "sorted-set":
		list = append(list, "@sortedset")
	case "server", "cluster", "repld":
	default:
		list = append(list, "@"+c.Group)
	}
	if c.Has(WaitsForKey) {
		list = append(list, "@blocking")
	}
	return list
}

// writeCommandInfo writes one element of the COMMAND reply: name, arity, flags, first key, last
// key, key step, categories, tips, key specifications and subcommands.
func (c *Call) writeCommandInfo(cmd *Command) {
	w := c.W
	w.Array(10)
	w.BulkString(cmd.Full)
	w.Int(int64(cmd.Arity))
	flags := uint32(cmd.Flags) & (1<<len(wireFlags) - 1)
	if cmd.Has(HideAccess) {
		flags &^= uint32(Write | Read)
	}
	w.Set(bits.OnesCount32(flags))
	for i, name := range wireFlags {
		if flags&(1<<i) != 0 {
			w.Simple(name)
		}
	}
	w.Int(int64(cmd.Keys.First))
	w.Int(int64(cmd.Keys.Last))
	w.Int(int64(cmd.Keys.Step))
	cats := cmd.Categories()
	w.Set(len(cats))
	for _, cat := range cats {
		w.Simple(cat)
	}
	tips := strings.Fields(cmd.Tips)
	w.Set(len(tips))
	for _, t := range tips {
		w.BulkString(t)
	}
	w.Set(len(cmd.specs))
	for i := range cmd.specs {
		cmd.specs[i].describe(w)
	}
	w.Set(len(cmd.Subs))
	for _, sub := range cmd.Subs {
		c.writeCommandInfo(sub)
	}
}

func cmdCommand(c *Call) error {
	list := c.Shared.visibleCommands()
	c.W.Array(len(list))
	for _, cmd := range list {
		c.writeCommandInfo(cmd)
	}
	return nil
}

func cmdCommandCount(c *Call) error {
	c.W.Int(int64(len(c.Shared.visibleCommands())))
	return nil
}

func cmdCommandInfo(c *Call) error {
	if len(c.Args) == 2 {
		return cmdCommand(c)
	}
	c.W.Array(len(c.Args) - 2)
	for _, name := range c.Args[2:] {
		if cmd := c.Shared.visible(c.Shared.Table.find(name)); cmd != nil {
			c.writeCommandInfo(cmd)
		} else {
			c.W.NullArray()
		}
	}
	return nil
}

func cmdCommandDocs(c *Call) error {
	var list []*Command
	if len(c.Args) == 2 {
		list = c.Shared.visibleCommands()
	}
	for _, name := range c.Args[2:] {
		if cmd := c.Shared.visible(c.Shared.Table.find(name)); cmd != nil {
			list = append(list, cmd)
		}
	}
	c.W.Map(len(list))
	for _, cmd := range list {
		c.writeCommandDocs(cmd)
	}
	return nil
}

func (c *Call) writeCommandDocs(cmd *Command) {
	w := c.W
	w.BulkString(cmd.Full)
	arguments := syntaxes()[cmd.Full]
	if len(cmd.Subs)+len(arguments) > 0 {
		w.Map(4)
	} else {
		w.Map(3)
	}
	w.BulkString("summary")
	w.BulkString(cmd.Doc)
	w.BulkString("since")
	w.BulkString(cmd.Since)
	w.BulkString("group")
	w.BulkString(cmd.Group)
	if len(arguments) > 0 {
		w.BulkString("arguments")
		writeArgumentDocs(w, arguments)
	}
	if len(cmd.Subs) > 0 {
		w.BulkString("subcommands")
		w.Map(len(cmd.Subs))
		for _, sub := range cmd.Subs {
			c.writeCommandDocs(sub)
		}
	}
}

func cmdCommandList(c *Call) error {
	keep := func(*Command) bool { return true }
	switch {
	case len(c.Args) == 2:
	case len(c.Args) == 5 && c.ArgIs(2, "filterby") && c.ArgIs(3, "module"):
		keep = func(cmd *Command) bool { return cmd.Module != nil && cmd.Module.Name == string(c.Args[4]) }
	case len(c.Args) == 5 && c.ArgIs(2, "filterby") && c.ArgIs(3, "pattern"):
		keep = func(cmd *Command) bool { return glob.Match(c.Args[4], []byte(cmd.Full), true) }
	case len(c.Args) == 5 && c.ArgIs(2, "filterby") && c.ArgIs(3, "aclcat"):
		keep = func(cmd *Command) bool {
			for _, cat := range cmd.Categories() {
				if cat == "@"+c.LowerArg(4) {
					return true
				}
			}
			return false
		}
	default:
		return c.Fail(SyntaxError)
	}
	at, n := c.W.Len(), 0
	add := func(cmd *Command) {
		if keep(cmd) && c.Shared.Enabled(cmd.Module) {
			c.W.BulkString(cmd.Full)
			n++
		}
	}
	c.Shared.Table.Each(add)
	c.W.InsertArray(at, n)
	return nil
}

// cmdCommandGetKeys implements COMMAND GETKEYS and COMMAND GETKEYSANDFLAGS.
func cmdCommandGetKeys(c *Call) error {
	args, flags := c.Args[2:], c.Cmd.Name == "getkeysandflags"
	cmd, _ := c.Shared.Table.Lookup(args)
	switch {
	case c.Shared.visible(cmd) == nil:
		return c.Fail("ERR Invalid command specified")
	case len(cmd.specs) == 0:
		return c.Fail("ERR The command has no key arguments")
	case !cmd.ArityOK(len(args)):
		return c.Fail("ERR Invalid number of arguments specified for command")
	}
	at, n := c.W.Len(), 0
	ok := cmd.EachKey(args, func(i int, a KeyAccess) bool {
		if !flags {
			c.W.Bulk(args[i])
		} else {
			c.W.Array(2)
			c.W.Bulk(args[i])
			c.W.Set(len(a.flags))
			for _, f := range a.flags {
				c.W.Simple(f)
			}
		}
		n++
		return true
	})
	if !ok {
		c.W.Truncate(at)
		return c.Fail("ERR Invalid arguments specified for command")
	}
	c.W.InsertArray(at, n)
	return nil
}

// FailMissingSubcommand handles a container command that was sent without a subcommand.
func FailMissingSubcommand(c *Call) error { return c.FailArity() }

// cmdHelp lists the subcommands of the container that was called.
func cmdHelp(c *Call) error {
	container := c.Shared.Table.ByName[strings.TrimSuffix(c.Cmd.Full, "|help")]
	lines := []string{strings.ToUpper(container.Name) + " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"}
	for _, sub := range container.Subs {
		lines = append(lines, strings.ToUpper(sub.Name), "    "+sub.Doc)
	}
	c.W.Array(len(lines))
	for _, l := range lines {
		c.W.Simple(l)
	}
	return nil
}
