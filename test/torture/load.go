package torture

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/torture/history"
	"repld/wal"
)

// Workload parameters.
const (
	clients       = 12
	clientsPerKey = 6   // clients that share a register key; porcupine handles up to 8
	opsPerKey     = 240 // operations before those clients switch to a new key
	opTimeout     = 8 * time.Second
	accounts      = 24 // number of keys used by transactions
	retryPause    = 5 * time.Millisecond
)

// load is a set of concurrent clients that use one node at a time and record their results.
type load struct {
	tag string // part of every key name
	// Issue linearizable reads; false if the node may be isolated without a lease (R14).
	reads  bool
	pace   time.Duration
	began  time.Time // start of the scenario; the time base of all loads
	target atomic.Pointer[node]
	cancel context.CancelFunc
	wg     sync.WaitGroup

	ledger    history.Ledger
	registers history.Registers
	order     history.Order
	elements  history.Elements
	workers   []*history.Worker
	replace   map[string]*redis.Script // scripts that replace a whole collection, by shape
	// Shared by all loads, including those pinned to an old active.
	tenures  *history.Tenures
	acked    atomic.Int64 // commands of all kinds
	groupOps [clients/clientsPerKey + 1]atomic.Int64

	mu      sync.Mutex
	moved   chan struct{}      // closed at the next move
	lastLSN map[string]wal.LSN // highest LSN that a node acked to us
}

func (p *scenarioRun) startLoad(tag string, n int, reads bool, target *node) *load {
	seed := p.rnd.Uint64()
	ctx, cancel := context.WithCancel(p.ctx)
	l := &load{tag: tag, reads: reads, pace: p.o.Pace, began: p.start, tenures: &p.tenures, cancel: cancel, moved: make(chan struct{}), lastLSN: map[string]wal.LSN{}, replace: map[string]*redis.Script{}}
	l.target.Store(target)
	for _, s := range history.Shapes {
		l.replace[s.Name] = redis.NewScript(s.Replace())
	}
	for _, q := range history.Queues {
		l.workers = append(l.workers, &history.Worker{Queue: q, Tag: tag, Wait: workWait, Elements: &l.elements})
	}
	for _, w := range l.workers {
		l.wg.Go(func() {
			l.runClient(ctx, func(conn *redis.Client, _ *node) history.Outcome {
				_, out := w.Work(executor(conn))
				return out
			})
		})
	}
	for i := range n {
		c := &client{l: l, id: i, rnd: rand.New(rand.NewPCG(seed, uint64(i)))}
		l.wg.Go(func() { l.runClient(ctx, c.step) })
	}
	p.loads = append(p.loads, l)
	return l
}

// move redirects the clients to another node. Commands that the old node does not answer soon are
// abandoned with an unknown outcome.
func (l *load) move(to *node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.target.Swap(to) == to {
		return
	}
	close(l.moved)
	l.moved = make(chan struct{})
}

// currentTarget returns the node to use and a channel that is closed when it changes.
func (l *load) currentTarget() (*node, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.target.Load(), l.moved
}

// stop ends the clients after their present command.
func (l *load) stop() {
	if l == nil {
		return
	}
	l.cancel()
	l.wg.Wait()
}

func (l *load) now() int64 { return int64(time.Since(l.began)) }

// highestAcked is the highest LSN that a node acked to the clients.
func (l *load) highestAcked(name string) wal.LSN {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lastLSN[name]
}

func (l *load) recordLSN(name string, lsn wal.LSN) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastLSN[name] = max(l.lastLSN[name], lsn)
}

// client is one client of a load. Only its own goroutine uses it.
type client struct {
	l    *load
	id   int
	n    int // commands so far
	rnd  *rand.Rand
	last ownedElement
}

// runClient calls one repeatedly on the target node. It reconnects when the target changes or a
// command fails.
func (l *load) runClient(ctx context.Context, one func(*redis.Client, *node) history.Outcome) {
	for ctx.Err() == nil {
		to, moved := l.currentTarget()
		conn := redis.NewClient(clientOptions(to.Socket, opTimeout))
		done := make(chan struct{})
		go closeAfterMove(conn, moved, done)
		for ctx.Err() == nil && l.target.Load() == to {
			if one(conn, to) != history.OK {
				break
			}
			time.Sleep(l.pace)
		}
		close(done)
		_ = conn.Close()
		select {
		case <-ctx.Done():
		case <-time.After(retryPause):
		}
	}
}

// moveTimeout is how long a client waits for a reply from its previous target.
const moveTimeout = 200 * time.Millisecond

// closeAfterMove closes conn if it is still in use moveTimeout after the target has changed.
func closeAfterMove(conn *redis.Client, moved, done <-chan struct{}) {
	select {
	case <-done:
		return
	case <-moved:
	}
	select {
	case <-done:
	case <-time.After(moveTimeout):
		_ = conn.Close()
	}
}

// step runs one random operation. It waits for the reply even if the load is stopped, so that as
// few outcomes as possible are unknown.
func (c *client) step(conn *redis.Client, to *node) history.Outcome {
	c.n++
	var out history.Outcome
	switch x := c.rnd.IntN(100); {
	case x < 35:
		out = c.write(conn, to)
	case x < 45:
		out = c.element(conn, to)
	case x < 52:
		out = c.enqueue(conn, to)
	case x < 77:
		out = c.register(conn)
	default:
		out = c.transaction(conn, to)
	}
	if out == history.OK {
		c.l.acked.Add(1)
	}
	return out
}

// write sets a new key and records it in the ledger.
func (c *client) write(conn *redis.Client, to *node) history.Outcome {
	key := fmt.Sprintf("w:%s:%d:%d", c.l.tag, c.id, c.n)
	call := c.l.now()
	out := history.OutcomeOf(conn.Set(context.Background(), key, key, 0).Err())
	c.l.ledger.Add(key, to.Name, out)
	if out == history.OK {
		c.l.tenures.Add(key, to.Name, call, c.l.now())
	}
	return out
}

// register does an operation on a key that other clients use too.
func (c *client) register(conn *redis.Client) history.Outcome {
	group := c.id / clientsPerKey
	page := c.l.groupOps[group].Add(1) / opsPerKey
	op := history.Op{Client: c.id, Kind: history.Kind(c.rnd.IntN(6)), Arg: fmt.Sprintf("%d.%d", c.id, c.n)}
	op.Key = fmt.Sprintf("r:%s:%d:%d", c.l.tag, group, page)
	if op.Kind == history.Incr || c.rnd.IntN(8) == 0 {
		op.Key += ":n" // counters use separate keys
		op.Kind = []history.Kind{history.Incr, history.Incr, history.Get, history.Del}[c.rnd.IntN(4)]
	}
	if op.Kind == history.Get && !c.l.reads {
		op.Kind = history.Set
		if op.Key[len(op.Key)-1] == 'n' {
			op.Kind = history.Incr
		}
	}
	do := c.operate
	if op.Kind != history.Incr && op.Key[len(op.Key)-1] != 'n' && c.rnd.IntN(3) == 0 {
		s := history.Shapes[c.rnd.IntN(len(history.Shapes))]
		op.Key += ":" + s.Name
		do = func(ctx context.Context, conn *redis.Client, op *history.Op) error {
			return c.operateOnCollection(ctx, conn, s, op)
		}
	}
	op.Call = c.l.now()
	err := do(context.Background(), conn, &op)
	op.Return = c.l.now()
	op.Outcome = history.OutcomeOf(err)
	c.l.registers.Add(op)
	return op.Outcome
}

// operate does an operation on a string.
func (c *client) operate(ctx context.Context, conn *redis.Client, op *history.Op) (err error) {
	switch op.Kind {
	case history.Get:
		op.Reply, err = conn.Get(ctx, op.Key).Result()
		op.Found = err == nil
	case history.Set:
		err = conn.Set(ctx, op.Key, op.Arg, 0).Err()
	case history.GetSet:
		op.Reply, err = conn.SetArgs(ctx, op.Key, op.Arg, redis.SetArgs{Get: true}).Result()
		op.Found = err == nil
	case history.SetNX:
		var v any
		v, err = conn.Do(ctx, "setnx", op.Key, op.Arg).Result()
		op.Reply = fmt.Sprint(v)
	case history.Del:
		var n int64
		n, err = conn.Del(ctx, op.Key).Result()
		op.Reply = strconv.FormatInt(n, 10)
	case history.Incr:
		var n int64
		n, err = conn.Incr(ctx, op.Key).Result()
		op.Reply = strconv.FormatInt(n, 10)
	}
	return err
}

// transaction runs an atomic multi-key operation and queries its LSN.
func (c *client) transaction(conn *redis.Client, to *node) history.Outcome {
	t := &history.Tx{Token: fmt.Sprintf("%s/%d/%d", c.l.tag, c.id, c.n), Where: to.Name}
	key := func() string { return fmt.Sprintf("t:%s:%d", c.l.tag, c.rnd.IntN(accounts)) }
	val := func(i int) string { return fmt.Sprintf("%s|%d", t.Token, i) }
	a, b := key(), key()
	multi := true
	switch c.rnd.IntN(4) {
	case 0:
		multi, t.Cmds = false, [][]string{{"mset", a, val(1), b, val(2)}}
	case 1:
		multi, t.Cmds = false, [][]string{{"msetnx", a + ":x", val(1), b + ":x", val(2)}}
	case 2:
		t.Cmds = [][]string{{"get", a}, {"set", a, val(1)}, {"incr", a + ":n"}, {"mget", a, b, a + ":x"}, {"set", b, val(2)}}
	case 3:
		t.Cmds = [][]string{{"del", a + ":x", b + ":x"}, {"set", a, val(1)}, {"mget", a, b, b + ":n"}}
	}
	pipe := conn.Pipeline()
	ctx := context.Background()
	if multi {
		pipe.Do(ctx, "multi")
	}
	var last *redis.Cmd
	for _, cmd := range t.Cmds {
		args := make([]any, len(cmd))
		for i, x := range cmd {
			args[i] = x
		}
		last = pipe.Do(ctx, args...)
	}
	if multi {
		last = pipe.Do(ctx, "exec")
	}
	lsn := pipe.Do(ctx, "debug", "lastlsn")
	t.Call = c.l.now()
	_, _ = pipe.Exec(ctx) // each command has its own error
	t.Return = c.l.now()
	v, err := last.Result()
	t.Outcome = history.OutcomeOf(err)
	if t.Outcome == history.OK {
		if list, ok := v.([]any); ok && multi {
			for _, x := range list {
				t.Replies = append(t.Replies, history.Reply(x))
			}
		} else {
			t.Replies = []string{history.Reply(v)}
		}
		if where, err := lsn.Slice(); err == nil && len(where) == 2 {
			t.LSN, t.Own = wal.LSN(where[0].(int64)), where[1] == int64(1)
			c.l.recordLSN(to.Name, t.LSN)
		}
	}
	c.l.order.Add(t)
	return t.Outcome
}
