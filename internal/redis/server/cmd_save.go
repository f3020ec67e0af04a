package server

import (
	"time"

	"repld/internal/redis/commands"
)

// savingCommands are for scripts that have a Redis write its file before they go on: here all that was acknowledged is on disk already.
func savingCommands() []*commands.Command {
	const flags = commands.Admin | commands.NoScript | commands.NoAsync
	return commands.InGroup("server", []*commands.Command{
		{Name: "save", Arity: 1, Flags: flags | commands.NoMulti, Since: "1.0.0", Doc: "Answers OK: all that was acknowledged is on disk. Files are made by replctl export and replctl backup.", Do: own(cmdOK)},
		{Name: "bgsave", Arity: -1, Flags: flags, Since: "1.0.0", Doc: "As SAVE.", Do: own(cmdBgSave)},
		{Name: "lastsave", Arity: 1, Flags: commands.Loading | commands.Stale | commands.Fast, Cats: "@admin @dangerous", Tips: "nondeterministic_output", Since: "1.0.0", Doc: "Returns the time: all that was acknowledged until now is on disk.", Do: own(cmdLastSave)},
	})
}

func cmdBgSave(c *call) error {
	if len(c.Args) > 2 || len(c.Args) == 2 && !c.Is(1, "schedule") {
		return c.Fail(commands.SyntaxError)
	}
	c.W.Simple("Background saving started")
	return nil
}

func cmdLastSave(c *call) error {
	c.W.Int(time.Now().Unix())
	return nil
}
