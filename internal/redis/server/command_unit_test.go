package server

import (
	"testing"

	"repld/internal/redis/commands"
)

func TestCommandTableIsValid(t *testing.T) {
	table := allCommands()
	table.Each(func(c *commands.Command) {
		if c.Doc == "" || c.Since == "" || c.Group == "" || c.Arity == 0 || len(c.Name) > 32 {
			t.Errorf("%s: incomplete", c.Full)
		}
		if c.Do == nil && c.Name != "exec" {
			t.Errorf("%s: no handler", c.Full)
		}
		if c.Has(commands.Blocking) && !c.Has(commands.Unbatched) {
			t.Errorf("%s may wait under the sequencer lock", c.Full)
		}
		if c.Has(commands.Write) && c.Has(commands.Unbatched|commands.Pin) {
			t.Errorf("%s: flags exclude each other", c.Full)
		}
		if (c.Keys.First != 0 || c.Has(commands.MovableKeys)) != (c.Specs != "") {
			t.Errorf("%s: keys without specification, or the other way round", c.Full)
		}
	})
}
