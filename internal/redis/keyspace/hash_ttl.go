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
	if !x.wrote {
		return
	}
	t := x.keys[0]
	x.emitIfNew(t)
	x.addEvent(Hash, "hset", t)
	if x.hasOption(2, expiryOptions...) {
		x.addEvent(Hash, "hexpire", t)
	}
	x.emitIfDeleted(t)
}
