package keyspace

// addFieldTTLRules adds the rules of the field expiry commands. An expiry in the past deletes the
// field and is reported as a deletion.
func addFieldTTLRules(table map[string]*rule) {
	for _, cmd := range []string{"hexpire", "hpexpire", "hexpireat", "hpexpireat", "hgetex"} {
		table[cmd] = &rule{emit: (*execution).emitFieldExpire, measure: measureLength("hlen")}
	}
	table["hsetex"] = &rule{emit: (*execution).emitHSetEX}
}

func (x *execution) emitFieldExpire() {
	event, t := "hexpire", x.keys[0]
	switch {
	case !x.wrote:
		return
	case x.changed(t):
		event = "hdel"
	case x.hasOption(2, "persist"):
		event = "hpersist"
	}
	x.emit(Hash, event, t)
}

func (x *execution) emitHSetEX() {
	if leadingNumber(x.reply) == 0 {
		return
	}
	t := x.keys[0]
	if !t.existed {
		x.addEvent(New, "new", t)
		t.existed = true
	}
	x.addEvent(Hash, "hset", t)
	switch {
	case !x.hasOption(2, expiryOptions...):
	case x.queryCount("hexists", t.key, x.firstFieldArg()) == 0:
		x.addEvent(Hash, "hdel", t)
	default:
		x.addEvent(Hash, "hexpire", t)
	}
	x.emitIfDeleted(t)
}

// firstFieldArg returns the first field that a valid HSETEX names.
func (x *execution) firstFieldArg() []byte {
	i := 2
	for !x.c.ArgIs(i, "fields") {
		i++
	}
	return x.c.Args[i+2]
}
