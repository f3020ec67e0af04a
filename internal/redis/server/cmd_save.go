package server

import (
	"time"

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
				"replies OK, because every acknowledged write is already on disk.",
		},
		{
			Name: "bgsave", Arity: -1, Flags: flags, Since: "1.0.0", Do: withSession(cmdBgSave),
			Doc: "Like SAVE, but does not wait.",
		},
		{
			Name: "bgrewriteaof", Arity: 1, Flags: flags, Since: "1.0.0",
			Do:  withSession(cmdBgRewriteAOF),
			Doc: "Like BGSAVE. In place of Redis, it needs appendonly yes.",
		},
		{
			Name: "lastsave", Arity: 1, Since: "1.0.0", Do: withSession(cmdLastSave),
			Flags:         commands.Loading | commands.Stale | commands.Fast | commands.Unbatched,
			ACLCategories: "@admin @dangerous", Tips: "nondeterministic_output",
			Doc: "In place of Redis, returns the time of the last save. Otherwise the current time.",
		},
	})
}

func cmdSave(c *call) error {
	if saver := c.s.srv.opts.Saves; saver != nil {
		if err := saver.Save(c.s.end.Context()); err != nil {
			return c.Fail("ERR the save has failed: " + commands.SingleLine(err.Error()))
		}
	}
	c.W.OK()
	return nil
}

func cmdBgSave(c *call) error {
	if len(c.Args) > 2 || (len(c.Args) == 2 && !c.ArgIs(1, "schedule")) {
		return c.Fail(commands.SyntaxError)
	}
	c.startSave()
	c.W.Simple("Background saving started")
	return nil
}

func cmdBgRewriteAOF(c *call) error {
	if saver := c.s.srv.opts.Saves; saver != nil && !saver.Status().AppendOnly {
		return c.Fail("ERR this node writes no AOF: use BGSAVE, or start it with --appendonly yes")
	}
	c.startSave()
	c.W.Simple("Background append only file rewriting started")
	return nil
}

// startSave requests a save. That of a transaction has to wait for the commit.
func (c *call) startSave() {
	srv := c.s.srv
	switch {
	case srv.opts.Saves == nil:
	case c.Txn == nil:
		srv.opts.Saves.Start()
	default:
		go srv.opts.Backend.Submit(backend.WithoutEffects(srv.ctx),
			func(backend.Sequence) error { return nil },
			func(wal.LSN, error) { srv.opts.Saves.Start() })
	}
}

func cmdLastSave(c *call) error {
	last := time.Now()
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
