package replica

import (
	"repld/internal/redis/commands"
)

// Wish is what a replica has asked for.
type Wish struct {
	Addr     string // of its connection
	Offsets  bool   // it counts the bytes of the stream: PSYNC, not SYNC
	Marks    bool   // it finds the end of a file by a mark, and need not know its size
	FileOnly bool   // no changes behind the file
	NoKeys   bool   // only libraries of functions in the file
}

// Configure is REPLCONF.
func (w *Wish) Configure(c *commands.Call) error {
	if len(c.Args)%2 == 0 {
		return c.Fail(commands.SyntaxError)
	}
	for i := 1; i < len(c.Args); i += 2 {
		switch c.LowerArg(i) {
		case "capa":
			w.Marks = w.Marks || c.Is(i+1, "eof")
		case "rdb-only":
			w.FileOnly = !c.Is(i+1, "0")
		case "rdb-filter-only":
			w.NoKeys = true
		case "listening-port", "ip-address", "version", "rdb-no-compress", "rdb-no-checksum":
		default:
			return c.Fail("ERR Unrecognized REPLCONF option: " + commands.Short(c.Args[i]))
		}
	}
	c.W.OK()
	return nil
}
