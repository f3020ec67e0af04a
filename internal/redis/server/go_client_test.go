package server

import (
	"errors"
	"strings"
	"testing"

	goclient "repld/client"
	"repld/internal/redis/commands"
)

// The Go client has its own list of the commands that change a connection.
func TestGoClientRefusesConnectionCommands(t *testing.T) {
	c, err := goclient.New(goclient.Options{Addrs: []string{"a:1"}})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Close(); err != nil { // nothing is dialed
		t.Fatal(err)
	}
	allCommands().Each(func(cmd *commands.Command) {
		if !cmd.Has(commands.ChangesConn | commands.Control) {
			return
		}
		name, sub, _ := strings.Cut(cmd.Full, "|")
		if _, err := c.Write(t.Context(), name, sub); !errors.Is(err, goclient.ErrSharedConnection) {
			t.Errorf("%s: %v", cmd.Full, err)
		}
	})
}
