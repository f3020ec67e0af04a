package server

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"repld/internal/redis/commands"
)

// maxSleep bounds DEBUG SLEEP, so that it cannot occupy a connection indefinitely (R12).
const maxSleep = time.Minute

// debugSubcommand describes a subcommand of DEBUG: its usage, argument counts and handler.
type debugSubcommand struct {
	usage    string
	min, max int
	do       func(*commands.Call) error
}

// debugCommands returns the supported DEBUG subcommands, none of which affects other clients. Some
// only reply OK, because client test suites send them. They ask for something that a node does
// anyway, or for a feature that it does not have.
func debugCommands() map[string]debugSubcommand {
	return map[string]debugSubcommand{
		"sleep":                      {"SLEEP <seconds>", 1, 1, withSession(debugSleep)},
		"log":                        {"LOG <message>", 1, 1, withSession(debugLog)},
		"lastlsn":                    {"LASTLSN", 0, 0, withSession(debugLastLSN)},
		"object":                     {"OBJECT <key>", 1, 2, withSession(debugObject)},
		"protocol":                   {"PROTOCOL <type>", 1, 1, commands.DebugProtocol},
		"reload":                     {"RELOAD [option ...]", 0, 3, commands.ReplyOK},
		"loadaof":                    {"LOADAOF", 0, 0, commands.ReplyOK},
		"set-active-expire":          {"SET-ACTIVE-EXPIRE <0|1>", 1, 1, commands.ReplyOK},
		"quicklist-packed-threshold": {"QUICKLIST-PACKED-THRESHOLD <size>", 1, 1, commands.ReplyOK},
	}
}

func cmdDebug(c *call) error {
	all, name, n := debugCommands(), c.LowerArg(1), len(c.Args)-2
	if name == "help" && n == 0 {
		c.W.Array(1 + len(all))
		c.W.Simple("DEBUG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:")
		for _, name := range slices.Sorted(maps.Keys(all)) {
			c.W.Simple(all[name].usage)
		}
		return nil
	}
	d, ok := all[name]
	if !ok || n < d.min || n > d.max {
		return c.Fail("ERR DEBUG command not allowed. DEBUG HELP lists the supported subcommands.")
	}
	return d.do(&c.Call)
}

// debugSleep delays this connection only.
func debugSleep(c *call) error {
	if c.s.srv.opts.NoDebugSleep {
		return c.Fail("ERR DEBUG command not allowed. Set client.debug_sleep in the configuration file to enable DEBUG SLEEP.")
	}
	seconds, err := strconv.ParseFloat(string(c.Args[2]), 64)
	if err != nil || !(seconds >= 0 && seconds <= maxSleep.Seconds()) {
		return c.Fail(commands.NotFloat)
	}
	timer := time.NewTimer(time.Duration(seconds * float64(time.Second)))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-c.s.end.Context().Done():
	}
	c.W.OK()
	return nil
}

func debugLog(c *call) error {
	c.s.srv.opts.Logger.Info("debug log", "client", c.s.info.ID, "message", commands.TruncateArg(c.Args[2]))
	c.W.OK()
	return nil
}

// debugLastLSN replies with the last LSN that the connection's latest batch with a write or WATCH
// wrote or saw, followed by 1 if the batch wrote that record. A history checker replays the log up
// to that LSN and compares the replies.
func debugLastLSN(c *call) error {
	own := int64(0)
	if c.s.lastBatch.wroteRecord {
		own = 1
	}
	c.W.Array(2)
	c.W.Int(int64(c.s.lastBatch.LSN))
	c.W.Int(own)
	return nil
}

func debugObject(c *call) error {
	if err := c.s.reads.open(false); err != nil {
		return err
	}
	defer func() { c.View = nil }()
	return c.DescribeObject(c.Args[2])
}
