package keyspace

import (
	"slices"
	"strings"

	"repld/internal/redis/resp"
)

// addStringRules adds the rules of the string commands whose events depend on their options.
func addStringRules(table map[string]*rule) {
	table["msetex"] = &rule{emit: (*execution).emitMSetEX}
	table["increx"] = &rule{emit: (*execution).emitIncrEX, measure: measureExpiry}
	table["delex"] = &rule{emit: (*execution).emitDel}
	table["delifeq"] = table["delex"]
}

var expiryOptions = []string{"ex", "px", "exat", "pxat"}

// hasOption reports whether one of names is among the options, which start at argument from. It
// skips compared values and hash fields, which may look like options. The command must be valid.
func (x *execution) hasOption(from int, names ...string) bool {
	for i := from; i < len(x.c.Args); i++ {
		switch option := x.c.LowerArg(i); {
		case slices.Contains(names, option):
			return true
		case strings.HasPrefix(option, "if"):
			i++
		case option == "fields":
			n, _ := resp.ParseInt(x.c.Args[i+1])
			if x.c.Cmd.Name == "hsetex" {
				n *= 2
			}
			i += 1 + int(n)
		}
	}
	return false
}

func (x *execution) emitMSetEX() {
	if leadingNumber(x.reply) == 0 {
		return
	}
	expires := x.hasOption(2+2*len(x.keys), expiryOptions...)
	for _, t := range x.keys {
		x.emitIfNew(t)
		if expires {
			x.addEvent(Generic, "expire", t)
		}
		x.addEvent(String, "set", t)
		if !x.exists(t) {
			x.addEvent(Expired, "expired", t)
		}
	}
}

// measureExpiry returns 1 if the key has an expiry, and otherwise 0.
func measureExpiry(x *execution, key []byte) int {
	if e, _, err := x.c.Txn.Lookup(key); err != nil || e.ExpireAt == 0 {
		return 0
	}
	return 1
}

func (x *execution) emitIncrEX() {
	if !x.wrote {
		return
	}
	t, event := x.keys[0], "incrby"
	if x.hasOption(2, "byfloat") {
		event = "incrbyfloat"
	}
	x.emitOrDel(String, event, t)
	switch hadExpiry := t.measured == 1; {
	case !x.exists(t), hadExpiry && x.hasOption(2, "enx"):
	case x.hasOption(2, expiryOptions...):
		x.addEvent(Generic, "expire", t)
	case x.changed(t):
		x.addEvent(Generic, "persist", t)
	}
}
