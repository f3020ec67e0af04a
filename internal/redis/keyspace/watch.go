package keyspace

import (
	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
)

// execution collects the events of one command execution.
type execution struct {
	e     *Events
	c     *commands.Call
	rule  *rule
	keys  []*keyState // a repeated key shares one keyState
	reply []byte
	wrote bool // the command added effects to the record
	list  []Event
}

// keyState tracks one of the command's keys.
type keyState struct {
	key      []byte
	seen     bool
	existed  bool // the key existed before the command, or at its last event
	measured int  // see rule.measure
}

func (e *Events) runWithEvents(c *commands.Call, r *rule, do func(*commands.Call) error) error {
	x := &execution{e: e, c: c, rule: r}
	if err := x.inspectKeys(); err != nil {
		return err
	}
	from, size := c.W.Len(), c.Txn.Size()
	err := do(c)
	x.reply, x.wrote = c.W.Bytes()[from:], c.Txn.Size() > size
	if blocked := len(x.reply) == 0; len(x.keys) > 0 && (blocked && r.whenBlocked || !blocked && x.reply[0] != '-') {
		r.emit(x)
	}
	e.emit(c.Txn, x.list)
	return err
}

// inspectKeys records the state of the command's keys before it runs. It first deletes those that
// have expired.
func (x *execution) inspectKeys() error {
	known := map[string]*keyState{}
	eachWrittenKey(x.c, func(key []byte) {
		if known[string(key)] == nil {
			known[string(key)] = &keyState{key: key}
		}
		x.keys = append(x.keys, known[string(key)])
	})
	for _, t := range x.keys {
		if t.seen {
			continue
		}
		gone, err := x.c.Txn.DeleteIfExpired(t.key)
		if err != nil {
			return err
		}
		if gone {
			x.addEvent(Expired, "expired", t)
		}
		if t.existed, err = x.c.Txn.Exists(t.key); err != nil {
			return err
		}
		t.seen, t.measured = true, x.measure(t)
	}
	return nil
}

// addEvent records an event if its class is enabled.
func (x *execution) addEvent(class Class, name string, t *keyState) {
	if x.e.enabled(class) {
		x.list = append(x.list, Event{class, name, x.c.Txn.Database(), string(t.key)})
	}
}

// emit records an event, preceded by "new" if the key was created and followed by "del" if it was
// deleted.
func (x *execution) emit(class Class, name string, t *keyState) {
	x.emitIfNew(t)
	x.addEvent(class, name, t)
	x.emitIfDeleted(t)
}

// emitIfNew records a "new" event if the key was created.
func (x *execution) emitIfNew(t *keyState) {
	if !t.existed && x.exists(t) {
		x.addEvent(New, "new", t)
		t.existed = true
	}
}

// emitIfDeleted records a "del" event if the key was deleted.
func (x *execution) emitIfDeleted(t *keyState) {
	is := x.exists(t)
	if t.existed && !is {
		x.addEvent(Generic, "del", t)
	}
	t.existed = is
}

func (x *execution) exists(t *keyState) bool {
	ok, err := x.c.Txn.Exists(t.key)
	return ok && err == nil // on error, the record is discarded anyway
}

func (x *execution) measure(t *keyState) int {
	if x.rule.measure == nil {
		return 0
	}
	return x.rule.measure(x, t.key)
}

// changed reports whether the command has changed what the rule measures.
func (x *execution) changed(t *keyState) bool { return x.measure(t) != t.measured }

// queryCall returns a copy of the command's Call whose reply is discarded.
func (x *execution) queryCall() *commands.Call {
	inner := *x.c
	inner.W = resp.NewWriter(1 << 30)
	return &inner
}

// queryCount runs a read command and returns the leadingNumber of its reply.
func (x *execution) queryCount(name string, args ...[]byte) int {
	inner := x.queryCall()
	inner.Args = append([][]byte{[]byte(name)}, args...)
	inner.Cmd, _ = x.c.Shared.Table.Lookup(inner.Args)
	if err := x.e.handlers[inner.Cmd.Full](inner); err != nil {
		return 0
	}
	return leadingNumber(inner.W.Bytes())
}

// leadingNumber returns the number in the first line of a reply: an integer or an array length.
func leadingNumber(reply []byte) int {
	n := 0
	for _, c := range reply[min(1, len(reply)):] {
		if c < '0' || c > '9' {
			break
		}
		n = n*10 + int(c-'0')
	}
	return n
}
