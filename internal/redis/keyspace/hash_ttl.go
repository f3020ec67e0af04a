package keyspace

// fieldRules adds the rules of the field expiry commands. An expiry in the past deletes the field
// and is reported as a deletion.
func fieldRules(table map[string]*rule) {
	for _, cmd := range []string{"hexpire", "hpexpire", "hexpireat", "hpexpireat", "hgetex"} {
		table[cmd] = &rule{emit: (*execution).fieldsExpire, measure: measureLength("hlen")}
	}
	table["hsetex"] = &rule{emit: (*execution).hsetex}
}

func (x *execution) fieldsExpire() {
	event, t := "hexpire", x.keys[0]
	switch {
	case !x.wrote:
		return
	case x.changed(t):
		event = "hdel"
	case x.c.Is(2, "persist"):
		event = "hpersist"
	}
	x.emit(Hash, event, t)
}

func (x *execution) hsetex() {
	if !x.wrote {
		return
	}
	t := x.keys[0]
	x.emitIfNew(t)
	x.addEvent(Hash, "hset", t)
	for i := 2; i < len(x.c.Args) && !x.c.Is(i, "fields"); i++ {
		if x.c.Is(i, "ex") || x.c.Is(i, "px") || x.c.Is(i, "exat") || x.c.Is(i, "pxat") {
			x.addEvent(Hash, "hexpire", t)
		}
	}
	x.emitIfDeleted(t)
}
