package commands

import "time"

// SaveCommands returns SAVE, BGSAVE, BGREWRITEAOF and LASTSAVE, for scripts that ask Redis to write
// its files before they continue. They do no work, because every acknowledged write is on disk.
func SaveCommands() []*Command {
	const flags = Admin | NoScript | NoAsync
	return WithDocGroup("server", []*Command{
		{Name: "save", Arity: 1, Flags: flags | NoMulti, Since: "1.0.0", Doc: "Replies OK, because every acknowledged write is already on disk. To create a file, use replctl export or replctl backup.", Do: ReplyOK},
		{Name: "bgsave", Arity: -1, Flags: flags, Since: "1.0.0", Doc: "Does nothing, like SAVE.", Do: cmdBgSave},
		{Name: "bgrewriteaof", Arity: 1, Flags: flags, Since: "1.0.0", Doc: "Does nothing, because the log is trimmed automatically.", Do: cmdBgRewriteAOF},
		{Name: "lastsave", Arity: 1, Flags: Loading | Stale | Fast, ACLCategories: "@admin @dangerous", Tips: "nondeterministic_output", Since: "1.0.0", Doc: "Returns the current time, because every acknowledged write is already on disk.", Do: cmdLastSave},
	})
}

func cmdBgSave(c *Call) error {
	if len(c.Args) > 2 || len(c.Args) == 2 && !c.ArgIs(1, "schedule") {
		return c.Fail(SyntaxError)
	}
	c.W.Simple("Background saving started")
	return nil
}

func cmdBgRewriteAOF(c *Call) error {
	c.W.Simple("Background append only file rewriting started")
	return nil
}

func cmdLastSave(c *Call) error {
	c.W.Int(time.Now().Unix())
	return nil
}
