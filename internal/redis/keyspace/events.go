package keyspace

import (
	"slices"
	"sync/atomic"

	"repld/internal/kv"
	"repld/internal/redis/commands"
)

// Event is one keyspace notification.
type Event struct {
	Class    Class
	Name     string
	Database int
	Key      string
}

// Events generates the keyspace notifications of one server.
type Events struct {
	// OnRecordEvents receives events of the record of t. They are to be published once that is
	// visible.
	OnRecordEvents func(t *kv.Txn, list []Event)
	// OnReadEvents receives the events of a command that ran outside a record. They are to be
	// published after its batch.
	OnReadEvents func(c *commands.Call, list []Event)

	classes  atomic.Uint32                         // the enabled Class bits
	handlers map[string]func(*commands.Call) error // the original, unwrapped handlers
}

// SetClasses selects the classes of events that are published.
func (e *Events) SetClasses(c Class) {
	if c&(ByKey|ByEvent) == 0 {
		c = 0
	}
	e.classes.Store(uint32(c))
}

// enabled reports whether any class in c is published.
func (e *Events) enabled(c Class) bool { return Class(e.classes.Load())&c != 0 }

// ChannelTypes returns the enabled channel types: ByKey, ByEvent or both.
func (e *Events) ChannelTypes() Class { return Class(e.classes.Load()) & (ByKey | ByEvent) }

// WrapHandlers wraps the handlers in t so that they emit events.
func (e *Events) WrapHandlers(t *commands.Table) {
	e.handlers = map[string]func(*commands.Call) error{}
	table := rules()
	t.Each(func(cmd *commands.Command) {
		do := cmd.Do
		e.handlers[cmd.Full] = do
		r := ruleOf(table, cmd)
		switch {
		case r != nil:
			cmd.Do = func(c *commands.Call) error {
				if e.classes.Load() == 0 || c.Txn == nil {
					return do(c)
				}
				return e.runWithEvents(c, r, do)
			}
		case cmd.Has(commands.Read) && do != nil:
			cmd.Do = func(c *commands.Call) error {
				err := do(c)
				if e.enabled(Missed) {
					e.emitKeyMisses(c)
				}
				return err
			}
		}
	})
}

// ReportsMisses reports whether reads emit keymiss events.
func (e *Events) ReportsMisses() bool { return e.enabled(Missed) }

// emitKeyMisses emits a keymiss event for each key that a read command did not find.
func (e *Events) emitKeyMisses(c *commands.Call) {
	var list []Event
	database := c.View.SelectDB(0)
	c.View.SelectDB(database)
	c.Cmd.EachKey(c.Args, func(i int, _ commands.KeyAccess) bool {
		if ok, err := c.View.Exists(c.Args[i]); !ok && err == nil {
			list = append(list, Event{Missed, "keymiss", database, string(c.Args[i])})
		}
		return true
	})
	if c.Txn != nil {
		e.emit(c.Txn, list)
	} else if len(list) > 0 {
		e.OnReadEvents(c, list)
	}
}

// EmitExpired emits an expired event for the key of a meta row that t has removed.
func (e *Events) EmitExpired(t *kv.Txn, row []byte) {
	if database, key := t.KeyOf(row); e.enabled(Expired) && database != kv.NoDatabase {
		e.emit(t, []Event{{Expired, "expired", database, string(key)}})
	}
}

// EmitEvicted emits an evicted event for the key of a meta row that t has removed.
func (e *Events) EmitEvicted(t *kv.Txn, row []byte) {
	if database, key := t.KeyOf(row); e.enabled(Evicted) {
		e.emit(t, []Event{{Evicted, "evicted", database, string(key)}})
	}
}

// EmitRestored emits the events of a RESTORE for a key of the database that t has selected.
func (e *Events) EmitRestored(t *kv.Txn, key []byte, created bool) {
	if created && e.enabled(New) {
		e.emit(t, []Event{{New, "new", t.Database(), string(key)}})
	}
	if e.enabled(Generic) {
		e.emit(t, []Event{{Generic, "restore", t.Database(), string(key)}})
	}
}

// EmitFieldsExpired emits hexpired for a hash whose expired fields t has removed, and del if no
// field remains.
func (e *Events) EmitFieldsExpired(t *kv.Txn, hash kv.ExpiringHash) {
	if !e.enabled(Hash | Generic) {
		return
	}
	key := string(hash.Key)
	list := []Event{{Hash, "hexpired", hash.Database, key}}
	defer t.SelectDB(t.SelectDB(hash.Database))
	if there, err := t.Exists(hash.Key); !there && err == nil {
		list = append(list, Event{Generic, "del", hash.Database, key})
	}
	e.emit(t, slices.DeleteFunc(list, func(x Event) bool { return !e.enabled(x.Class) }))
}

func (e *Events) emit(t *kv.Txn, list []Event) {
	if len(list) > 0 {
		e.OnRecordEvents(t, list)
	}
}
