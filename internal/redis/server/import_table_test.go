package server

import (
	"strings"
	"testing"

	"repld/internal/redis/commands"
	"repld/internal/redis/importfile"
)

// An AOF can be replayed with every write command of Redis that the server has.
func TestImportHasAllWrites(t *testing.T) {
	replayed := map[string]bool{}
	importfile.CommandTable().Each(func(c *commands.Command) { replayed[c.Full] = true })
	allCommands().Each(func(c *commands.Command) {
		if c.Has(commands.Write) && !replayed[c.Full] && !strings.HasPrefix(c.Full, "repld.") {
			t.Errorf("importfile.CommandTable lacks %s", c.Full)
		}
	})
}
