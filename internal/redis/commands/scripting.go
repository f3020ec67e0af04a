package commands

import (
	"context"
	"encoding/hex"
	"errors"
	"strings"

	"repld/internal/redis/script"
)

// ScriptCommands returns the commands that run scripts. Like a transaction, a script puts all of
// its writes in one record. A script that is declared read-only (EVAL_RO) does not wait for writes.
func ScriptCommands() []*Command {
	const base = NoScript | Stale | SkipMonitor | NoKeys | MovableKeys
	eval := func(name, since string, flags Flag, spec, doc string) *Command {
		return &Command{Name: name, Arity: -3, Flags: base | flags, Specs: spec + " @2#", Since: since, Doc: doc, Do: cmdEval}
	}
	const writes, reads = "RW access update", "RO access"
	return WithDocGroup("scripting", []*Command{
		eval("eval", "2.6.0", Write|HideAccess, writes, "Runs a script."),
		eval("evalsha", "2.6.0", Write|HideAccess, writes, "Runs a loaded script by its SHA-1."),
		eval("eval_ro", "7.0.0", Read, reads, "Runs a script that only reads."),
		eval("evalsha_ro", "7.0.0", Read, reads, "Runs a loaded read-only script by its SHA-1."),
		{Name: "script", Arity: -2, Flags: NoCategories, Since: "2.6.0", Doc: "Manages loaded scripts.", Do: FailMissingSubcommand, Subs: []*Command{
			{Name: "load", Arity: 3, Flags: NoScript | Stale | Write | HideAccess, Tips: "request_policy:all_nodes response_policy:all_succeeded", Doc: "Loads a script and stores it permanently.", Do: cmdScriptLoad, OnStandby: cmdScriptLoadOnStandby},
			{Name: "exists", Arity: -3, Flags: NoScript | Read | HideAccess, Tips: "request_policy:all_shards response_policy:agg_logical_and", Doc: "Returns whether each script is loaded.", Do: cmdScriptExists},
			{Name: "show", Arity: 3, Flags: NoScript | Read | HideAccess, Since: "8.0.0", Doc: "Returns the source of a loaded script.", Do: cmdScriptShow},
			{Name: "flush", Arity: -2, Flags: NoScript | Write | HideAccess, Tips: "request_policy:all_nodes response_policy:all_succeeded", Doc: "Removes all loaded scripts.", Do: cmdScriptFlush, OnStandby: flushScriptCache},
			{Name: "kill", Arity: 2, Flags: NoScript | AllowBusy, Tips: "request_policy:all_shards response_policy:one_succeeded", Doc: "Stops the running script and discards its writes.", Do: cmdScriptKill},
			HelpSubcommand(""),
		}},
	})
}

// cmdEval implements EVAL, EVALSHA and their read-only variants.
func cmdEval(c *Call) error {
	keys, args, err := c.keysAndArgs(NotInt)
	if err != nil {
		return err
	}
	p, err := c.compiledScriptArg()
	if err != nil {
		return err
	}
	return c.runScript("", p.Flags, func(ctx context.Context, e *script.Engine, host script.Host) { e.Run(ctx, p, keys, args, host, c.W) })
}

// compiledScriptArg returns the compiled script for argument 1, which is either its source or its
// SHA-1.
func (c *Call) compiledScriptArg() (*script.Program, error) {
	named := strings.HasPrefix(c.Cmd.Name, "evalsha")
	sha := strings.ToLower(string(c.Args[1]))
	if !named {
		sha = script.SHA(c.Args[1])
	}
	p, err := c.Shared.Scripts.loadProgram(c.View, sha, func() ([]byte, error) {
		if !named {
			return c.Args[1], nil
		}
		name, ok := parseSHA(sha)
		if !ok {
			return nil, nil
		}
		source, ok, err := c.View.Script(name)
		if !ok {
			return nil, err
		}
		return source, err
	})
	var wrong *compileError
	switch {
	case errors.As(err, &wrong):
		return nil, c.Fail("ERR " + wrong.Error())
	case err != nil:
		return nil, err
	case p == nil:
		return nil, c.Fail("NOSCRIPT No matching script. Please use EVAL.")
	}
	if !named && c.Txn != nil {
		return p, c.storeScript(p.SHA, c.Args[1], false)
	}
	return p, nil
}

func parseSHA(text string) (sha [20]byte, ok bool) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != len(sha) {
		return sha, false
	}
	return [20]byte(b), true
}

// storeScript adds a script to the replicated state, if it is not there yet, so that it survives a
// failover.
func (c *Call) storeScript(sha string, source []byte, permanent bool) error {
	s := c.Shared.Scripts
	k, current := s.lookup(c.View, sha)
	if current && k.stored && !permanent || !c.Txn.CanStoreScripts() {
		return nil
	}
	name, _ := parseSHA(sha)
	_, ok, err := c.Txn.Script(name)
	if err != nil {
		return err
	}
	if ok && !permanent {
		if current && !c.Txn.Changed() { // a row of this record may yet be discarded
			k.stored = true
			s.addToCache(k)
		}
		return nil
	}
	return c.Txn.StoreScript(name, source, permanent)
}

func cmdScriptLoad(c *Call) error {
	p, err := c.cacheScript(c.Args[2])
	if err != nil {
		return c.Fail("ERR " + err.Error())
	}
	c.W.BulkString(p.SHA)
	return c.storeScript(p.SHA, c.Args[2], true)
}

func (c *Call) cacheScript(source []byte) (*script.Program, error) {
	return c.Shared.Scripts.loadProgram(c.View, script.SHA(source), func() ([]byte, error) { return source, nil })
}

// cmdScriptLoadOnStandby adds a script to this node's cache. A standby that serves no reads runs no
// scripts, so it only checks the source.
func cmdScriptLoadOnStandby(c *Call) error {
	load := c.cacheScript
	if c.Host.OpenView(false) != nil {
		load = script.Compile
	}
	p, err := load(c.Args[2])
	if err != nil {
		return c.Fail("ERR " + err.Error())
	}
	c.W.BulkString(p.SHA)
	return nil
}

func cmdScriptExists(c *Call) error {
	c.W.Array(len(c.Args) - 2)
	for _, a := range c.Args[2:] {
		sha, ok := parseSHA(strings.ToLower(string(a)))
		if ok {
			var err error
			if _, ok, err = c.View.Script(sha); err != nil {
				return err
			}
			if !ok {
				_, ok = c.Shared.Scripts.lookup(c.View, strings.ToLower(string(a)))
			}
		}
		if ok {
			c.W.Int(1)
		} else {
			c.W.Int(0)
		}
	}
	return nil
}

func cmdScriptShow(c *Call) error {
	if sha, ok := parseSHA(c.LowerArg(2)); ok {
		source, found, err := c.View.Script(sha)
		if err != nil {
			return err
		}
		if found {
			c.W.Bulk(source)
			return nil
		}
	}
	return c.Fail("NOSCRIPT No matching script.")
}

func cmdScriptFlush(c *Call) error {
	if err := flushScriptCache(c); err != nil {
		return err
	}
	return c.Txn.DropScripts()
}

// flushScriptCache is the part of SCRIPT FLUSH that concerns only this node.
func flushScriptCache(c *Call) error {
	if len(c.Args) > 3 || len(c.Args) == 3 && !c.ArgIs(2, "sync") && !c.ArgIs(2, "async") {
		return c.Fail("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
	}
	s := c.Shared.Scripts
	s.mu.Lock()
	s.cache, s.engines = nil, nil
	s.mu.Unlock()
	c.W.OK()
	return nil
}

func cmdScriptKill(c *Call) error {
	if problem := c.Shared.Scripts.kill(false); problem != "" {
		return c.Fail(problem)
	}
	c.W.OK()
	return nil
}

// ReadOnlyVariant returns the *_RO variant of the current command if the command runs a script or
// function with the no-writes flag. Otherwise it returns nil. It reads from c.View.
func (c *Call) ReadOnlyVariant() *Command {
	reads := map[string]string{"eval": "eval_ro", "evalsha": "evalsha_ro", "fcall": "fcall_ro"}[c.Cmd.Name]
	if reads == "" || !c.Cmd.ArityOK(len(c.Args)) {
		return nil
	}
	from := c.W.Len()
	defer c.W.Truncate(from) // errors are reported when the command runs
	if reads != "fcall_ro" {
		if p, err := c.compiledScriptArg(); err != nil || p.Flags&script.NoWrites == 0 {
			return nil
		}
	} else {
		name := strings.ToLower(string(c.Args[1]))
		library, sha, ok, err := c.View.Function(name)
		if err != nil || !ok {
			return nil
		}
		b, err := c.loadLibrary(string(library), sha)
		if err != nil || b.Function(name) == nil || b.Function(name).Flags&script.NoWrites == 0 {
			return nil
		}
	}
	return c.Shared.Table.ByName[reads]
}
