package commands

import (
	"fmt"

	"repld/internal/kv"
	"repld/internal/redis/rdb"
)

// Module describes a data type that Redis has as a module. The state stores its values as opaque
// bytes, so the tools that copy them need no code for it. Package datatypes lists all modules.
//
// Some applications probe for a module, and then store their data differently. Its commands are
// therefore unknown until the group enables it.
type Module struct {
	// ID names the type and its stored encoding, which RDB files get as one string.
	ID kv.ModuleID
	// Name and Version are what MODULE LIST, HELLO and INFO report.
	Name    string
	Version int
	// Param is the CONFIG parameter that enables the module.
	Param string
	// Files are the patterns of the lower-case file names for which loadmodule enables it.
	Files string

	Commands func() []*Command
	// Decoders validate the string of an RDB value and convert it to the stored encoding. They are
	// keyed by the version in its module ID.
	Decoders map[int]func(data []byte) ([]byte, error)
	// Replay executes a write of an import. It fails if the source may have had another result.
	Replay func(c *Call, source rdb.Producer) error
}

// HowToEnable returns the remedy for a refusal because the module is not enabled.
func (m *Module) HowToEnable() string {
	return fmt.Sprintf("%s is not enabled: run CONFIG SET %s yes", m.Name, m.Param)
}

// Enabled reports whether m is enabled, as far as this node knows. nil stands for the commands that
// belong to no module.
func (s *Shared) Enabled(m *Module) bool {
	return m == nil || s.Modules == nil || s.Modules().Has(m.ID)
}

// EnabledModules returns the modules of the table that are enabled.
func (s *Shared) EnabledModules() (list []*Module) {
	for _, m := range s.Table.modules {
		if s.Enabled(m) {
			list = append(list, m)
		}
	}
	return list
}

// visible returns cmd, or nil if it is nil or its module is not enabled.
func (s *Shared) visible(cmd *Command) *Command {
	if cmd == nil || !s.Enabled(cmd.Module) {
		return nil
	}
	return cmd
}

// visibleCommands returns the commands that clients can call, without their subcommands.
func (s *Shared) visibleCommands() (list []*Command) {
	for _, cmd := range s.Table.list {
		if s.Enabled(cmd.Module) {
			list = append(list, cmd)
		}
	}
	return list
}

// WriteModules writes the reply of MODULE LIST, which is also a part of that of HELLO.
func (c *Call) WriteModules() {
	list := c.Shared.EnabledModules()
	c.W.Array(len(list))
	for _, m := range list {
		c.W.Map(4)
		c.W.BulkString("name")
		c.W.BulkString(m.Name)
		c.W.BulkString("ver")
		c.W.Int(int64(m.Version))
		c.W.BulkString("path")
		c.W.BulkString("")
		c.W.BulkString("args")
		c.W.Array(0)
	}
}
