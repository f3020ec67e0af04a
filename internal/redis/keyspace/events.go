package keyspace

import (
	"slices"
	"sync/atomic"

	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/wal"
)

// Events are those of one server.
type Events struct {
	// Publish tells those who listen, on all nodes.
	Publish func([]Event)
	// Read is given the events of a command that is executed outside of a record, to be published after its batch.
	Read func(c *commands.Call, list []Event)

	wanted atomic.Uint32 // a Class
	row    row
	does   map[string]func(*commands.Call) error // what commands do, unwatched
}

// Want chooses the classes of events that are published.
func (e *Events) Want(c Class) {
	if c&(ByKey|ByEvent) == 0 {
		c = 0
	}
	e.wanted.Store(uint32(c))
}

// wants reports whether any of some classes is published.
func (e *Events) wants(c Class) bool { return Class(e.wanted.Load())&c != 0 }

// Ways are how events are told: by key, by event, or both.
func (e *Events) Ways() Class { return Class(e.wanted.Load()) & (ByKey | ByEvent) }

// Watch has all commands of a table tell what they do to keys.
func (e *Events) Watch(t *commands.Table) {
	e.does = map[string]func(*commands.Call) error{}
	table := rules()
	t.Each(func(cmd *commands.Command) {
		do := cmd.Do
		e.does[cmd.Full] = do
		r := table[cmd.Full]
		switch {
		case r != nil:
			cmd.Do = func(c *commands.Call) error {
				if e.wanted.Load() == 0 || c.Txn == nil {
					return do(c)
				}
				return e.watch(c, r, do)
			}
		case cmd.Has(commands.Read) && do != nil:
			cmd.Do = func(c *commands.Call) error {
				err := do(c)
				if e.wants(Missed) {
					e.look(c)
				}
				return err
			}
		}
	})
}

// look tells which keys a command that reads has not found.
func (e *Events) look(c *commands.Call) {
	var list []Event
	database := c.View.Use(0)
	c.View.Use(database)
	c.Cmd.EachKey(c.Args, func(i int, _ commands.Access) bool {
		if ok, err := c.View.Exists(c.Args[i]); !ok && err == nil {
			list = append(list, Event{Missed, "keymiss", database, string(c.Args[i])})
		}
		return true
	})
	if c.Txn != nil {
		e.then(c.Txn, list)
	} else if len(list) > 0 {
		e.Read(c, list)
	}
}

// Applied is told that the records up to lsn are visible: their events are published.
func (e *Events) Applied(lsn wal.LSN) { e.row.reached(lsn, e.Publish) }

// Forget is told that the outcome of records that are not applied is unknown: they have no events.
func (e *Events) Forget() { e.row.forget() }

// Expired tells that t has removed the key of a meta row, because its time was over.
func (e *Events) Expired(t *kv.Txn, row []byte) {
	if database, key := t.KeyOf(row); e.wants(Expired) && database != kv.NoDatabase {
		e.then(t, []Event{{Expired, "expired", database, string(key)}})
	}
}

// FieldsExpired tells that t has removed fields of a hash, because their time was over, and the hash with the last one.
func (e *Events) FieldsExpired(t *kv.Txn, hash kv.DueHash) {
	if !e.wants(Hash | Generic) {
		return
	}
	key := string(hash.Key)
	list := []Event{{Hash, "hexpired", hash.Database, key}}
	defer t.Use(t.Use(hash.Database))
	if there, err := t.Exists(hash.Key); !there && err == nil {
		list = append(list, Event{Generic, "del", hash.Database, key})
	}
	e.then(t, slices.DeleteFunc(list, func(x Event) bool { return !e.wants(x.Class) }))
}

// then has events published with their record.
func (e *Events) then(t *kv.Txn, list []Event) {
	if len(list) > 0 {
		t.Then(func(lsn wal.LSN) { e.row.add(lsn, list, e.Publish) })
	}
}
