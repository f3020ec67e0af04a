package keyspace

import "repld/internal/redis/commands"

// in has what fn tells be of another database.
func (x *execution) in(db int, fn func()) {
	defer x.c.Txn.Use(x.c.Txn.Use(db))
	fn()
}

// transferred is a key that goes to another database.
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

// copied makes a new key, even in the place of another, perhaps in another database.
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
