package server

import (
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/params"
	"repld/internal/redis/saves"
	"repld/wal"
)

// saveCommands are never forwarded, because a backup job copies the files of the node that it asks.
func saveCommands() []*commands.Command {
	const flags = commands.Admin | commands.NoScript | commands.NoAsync | commands.Unbatched
	return commands.WithDocGroup("server", []*commands.Command{
		{
			Name: "save", Arity: 1, Flags: flags | commands.NoMulti | commands.Blocking,
			Since: "1.0.0", Do: withSession(cmdSave),
			Doc: "In place of Redis, writes dump.rdb without stopping other clients. Otherwise " +
				"fails; use replctl backup.",
		},
		{
			Name: "bgsave", Arity: -1, Flags: flags, Since: "1.0.0", Do: withSession(cmdBgSave),
			Doc: "Like SAVE, but does not wait.",
		},
		{
			Name: "bgrewriteaof", Arity: 1, Flags: flags, Since: "1.0.0",
			Do: withSession(cmdBgRewriteAOF),
			Doc: "Like BGSAVE. In place of Redis, it needs appendonly yes, and also replaces an " +
				"AOF that was deleted.",
		},
		{
			Name: "lastsave", Arity: 1, Since: "1.0.0", Do: withSession(cmdLastSave),
			Flags:         commands.Loading | commands.Stale | commands.Fast | commands.Unbatched,
			ACLCategories: "@admin @dangerous", Tips: "nondeterministic_output",
			Doc: "In place of Redis, returns the time of the last save. Otherwise that of the start.",
		},
	})
}

// noSaves refuses a save on a node without [Options.Saves]. After OK, a backup job would copy the
// file that Redis has left (R33).
const noSaves = "ERR this node writes no dump.rdb or AOF, and each acknowledged write is on " +
	"disk: for a backup, run replctl backup create, or replctl export FILE"

func cmdSave(c *call) error {
	saver := c.s.srv.opts.Saves
	if saver == nil {
		return c.Fail(noSaves)
	}
	if err := saver.Save(c.s.end.Context()); err != nil {
		return c.Fail("ERR the save has failed: " + commands.SingleLine(err.Error()))
	}
	c.W.OK()
	return nil
}

func cmdBgSave(c *call) error {
	if len(c.Args) > 2 || (len(c.Args) == 2 && !c.ArgIs(1, "schedule")) {
		return c.Fail(commands.SyntaxError)
	}
	if c.s.srv.opts.Saves == nil {
		return c.Fail(noSaves)
	}
	c.startSave(c.s.srv.opts.Saves.Start)
	c.W.Simple("Background saving started")
	return nil
}

func cmdBgRewriteAOF(c *call) error {
	switch saver := c.s.srv.opts.Saves; {
	case saver == nil:
		return c.Fail(noSaves)
	case !saver.Status().AppendOnly:
		return c.Fail("ERR this node writes no AOF: use BGSAVE, or start it with --appendonly yes")
	}
	c.startSave(c.s.srv.opts.Saves.StartRewrite)
	c.W.Simple("Background append only file rewriting started")
	return nil
}

// startSave requests a save. That of a transaction has to wait for the commit.
func (c *call) startSave(start func()) {
	srv := c.s.srv
	if c.Txn == nil {
		start()
		return
	}
	go srv.opts.Backend.Submit(backend.WithoutEffects(srv.ctx),
		func(backend.Sequence) error { return nil },
		func(wal.LSN, error) { start() })
}

func cmdLastSave(c *call) error {
	last := c.s.srv.started // as in a Redis that has never saved
	if saver := c.s.srv.opts.Saves; saver != nil {
		last = saver.Status().LastSave
	}
	c.W.Int(last.Unix())
	return nil
}

// scheduleParam returns the parameter save.
func scheduleParam(saver *saves.Saver) params.Param {
	normalize := func(text string) (string, error) {
		schedule, err := saves.ParseSchedule(text)
		return schedule.String(), err
	}
	return params.TextParam(saver.Schedule().String(), normalize, func(text string) {
		schedule, _ := saves.ParseSchedule(text) // it has been normalized
		saver.SetSchedule(schedule)
	})
}
