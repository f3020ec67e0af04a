package keyspace

import "repld/internal/redis/commands"

// inDatabase attributes the events that fn emits to database db.
func (x *execution) in(db int, fn func()) {
	defer x.c.Txn.Use(x.c.Txn.Use(db))
	fn()
}

// moveKey emits the events of MOVE.
func (x *execution) transferred() {
	if !x.wrote {
		return
	}
	t := x.keys[0]
	db, _ := commands.Database(x.c.Args[2])
	x.in(db, func() { x.tell(New, "new", t) })
	x.tell(Generic, "move_from", t)
	x.in(db, func() { x.tell(Generic, "move_to", t) })
}

// copyKey emits the events of COPY in the target database. The target counts as new even if it
// replaces a key.
func (x *execution) copied() {
	if !x.wrote {
		return
	}
	db := x.c.DB
	for i := 3; i+1 < len(x.c.Args); i++ {
		if x.c.Is(i, "db") {
			i++
			db, _ = commands.Database(x.c.Args[i])
		}
	}
	x.in(db, func() {
		x.tell(New, "new", x.keys[0])
		x.tell(Generic, "copy_to", x.keys[0])
	})
}
