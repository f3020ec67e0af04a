package psyncserver

import (
	"repld/internal/redis/commands"
)

// ReplConf holds the options that a replica has requested.
type ReplConf struct {
	Addr          string // remote address of the connection
	Port          string // on which the replica says that it serves clients; may be ""
	PSync         bool   // the replica sent PSYNC rather than SYNC, so it tracks offsets
	EOFMark       bool   // the replica accepts an EOF mark instead of the file size
	RDBOnly       bool   // send the RDB file but no later changes
	FunctionsOnly bool   // the RDB file contains only function libraries
	FromActive    bool   // relay the file of the active; needs RDBOnly and EOFMark
}

// Configure implements REPLCONF.
func (w *ReplConf) Configure(c *commands.Call) error {
	if len(c.Args)%2 == 0 {
		return c.Fail(commands.SyntaxError)
	}
	for i := 1; i < len(c.Args); i += 2 {
		switch c.LowerArg(i) {
		case "capa":
			w.EOFMark = w.EOFMark || c.ArgIs(i+1, "eof")
		case "rdb-only":
			w.RDBOnly = !c.ArgIs(i+1, "0")
		case "rdb-filter-only":
			w.FunctionsOnly = true
		case "listening-port":
			w.Port = commands.TruncateArg(c.Args[i+1])
		case "ip-address", "version", "rdb-no-compress", "rdb-no-checksum":
		default:
			return c.Fail("ERR Unrecognized REPLCONF option: " + commands.TruncateArg(c.Args[i]))
		}
	}
	c.W.OK()
	return nil
}
