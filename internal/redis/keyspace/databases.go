package keyspace

import "repld/internal/redis/commands"

// inDatabase attributes the events that fn emits to database db.
func (x *execution) inDatabase(db int, fn func()) {
	defer x.c.Txn.SelectDB(x.c.Txn.SelectDB(db))
	fn()
}

// emitMove emits the events of MOVE.
func (x *execution) emitMove() {
	if !x.wrote {
		return
	}
	t := x.keys[0]
	db, _ := commands.ParseDatabase(x.c.Args[2])
	x.inDatabase(db, func() { x.addEvent(New, "new", t) })
	x.addEvent(Generic, "move_from", t)
	x.inDatabase(db, func() { x.addEvent(Generic, "move_to", t) })
}

// emitCopy emits the events of COPY in the target database. The target counts as new even if it
// replaces a key.
func (x *execution) emitCopy() {
	if !x.wrote {
		return
	}
	db := x.c.DB
	for i := 3; i+1 < len(x.c.Args); i++ {
		if x.c.ArgIs(i, "db") {
			i++
			db, _ = commands.ParseDatabase(x.c.Args[i])
		}
	}
	x.inDatabase(db, func() {
		x.addEvent(New, "new", x.keys[0])
		x.addEvent(Generic, "copy_to", x.keys[0])
	})
}
