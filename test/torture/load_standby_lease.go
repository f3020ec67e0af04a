package torture

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/torture/history"
)

const (
	leaseKeys = 8 // of each group, in one round
	// Multiples of Options.Pace.
	leaseReadPace  = 2
	leaseWritePace = 30
)

// leaseLoad has a writer and two readers on each data node of each group.
type leaseLoad struct {
	registers history.Registers
	origin    time.Time
	stopping  atomic.Bool
	clients   sync.WaitGroup
	writes    [history.Unknown + 1]atomic.Int64 // by outcome
}

// openSocket returns a client that does not retry. It waits longer than client.forward_wait.
func openSocket(path string) *redis.Client {
	return redis.NewClient(&redis.Options{
		Network: "unix", Addr: path, ReadTimeout: 20 * time.Second,
		MaxRetries: -1, DialerRetries: 1, Protocol: 2, DisableIdentity: true,
	})
}

func startLeaseLoad(c *serialCluster) *leaseLoad {
	l := &leaseLoad{origin: time.Now()}
	id := 0
	for _, group := range serialGroups {
		for _, m := range c.dataNodes() {
			start := func(pace time.Duration, step func(*leaseClient, context.Context, string)) {
				id++
				client := &leaseClient{
					leaseLoad: l,
					id:        id,
					rnd:       rand.New(rand.NewPCG(c.rnd.Uint64(), 0)),
					own:       openSocket(m.route(group).Socket),
					other:     openSocket(c.dataNodes(m)[0].route(group).Socket),
				}
				prefix := fmt.Sprintf("%s:%d:", group, c.row.Rounds)
				l.clients.Go(func() {
					defer client.own.Close()
					defer client.other.Close()
					for !l.stopping.Load() {
						step(client, c.ctx, fmt.Sprint(prefix, client.rnd.IntN(leaseKeys)))
						time.Sleep(pace * c.o.Pace)
					}
				})
			}
			start(leaseWritePace, (*leaseClient).writeThenRead)
			start(leaseReadPace, (*leaseClient).readOwn)
			start(2*leaseReadPace, (*leaseClient).readBoth)
		}
	}
	return l
}

// stop ends the load, and adds its writes to row.
func (l *leaseLoad) stop(row *Row) {
	l.stopping.Store(true)
	l.clients.Wait()
	row.Acked += int(l.writes[history.OK].Load())
	row.Refused += int(l.writes[history.Refused].Load())
	row.Unknown += int(l.writes[history.Unknown].Load())
}

func (l *leaseLoad) now() int64 { return int64(time.Since(l.origin)) }

type leaseClient struct {
	*leaseLoad
	id         int
	rnd        *rand.Rand
	own, other *redis.Client
	checking   atomic.Bool // a read of writeThenRead is in progress
}

// writeThenRead looks for a write that the other node lacks after its acknowledgement. It does not
// wait for that read, because writes must go on while the other node is cut off.
func (c *leaseClient) writeThenRead(ctx context.Context, key string) {
	if c.own.Ping(ctx).Err() != nil {
		return // each write of unknown outcome doubles the work of the checker
	}
	op := history.Op{Client: c.id, Key: key, Kind: history.Set, Call: c.now()}
	op.Arg = fmt.Sprint(c.id, "-", op.Call)
	op.Outcome = history.OutcomeOf(c.own.Set(ctx, key, op.Arg, 0).Err())
	op.Return = c.now()
	c.registers.Add(op)
	c.writes[op.Outcome].Add(1)
	if c.checking.CompareAndSwap(false, true) {
		c.clients.Go(func() {
			c.read(ctx, c.other, key, byCommand)
			c.checking.Store(false)
		})
	}
}

func (c *leaseClient) readOwn(ctx context.Context, key string) {
	c.read(ctx, c.own, key, readForm(c.rnd.IntN(int(readForms))))
}

// readBoth looks for a value that goes back in time from one node to the other.
func (c *leaseClient) readBoth(ctx context.Context, key string) {
	c.read(ctx, c.own, key, byCommand)
	c.read(ctx, c.other, key, byCommand)
}

type readForm int

const (
	byCommand readForm = iota
	byTransaction
	byScript
	readForms
)

func (c *leaseClient) read(ctx context.Context, at *redis.Client, key string, form readForm) {
	op := history.Op{Client: c.id, Key: key, Kind: history.Get, Call: c.now()}
	var err error
	switch form {
	case byScript:
		op.Reply, err = at.EvalRO(ctx, "return redis.call('GET', KEYS[1])", []string{key}).Text()
	case byTransaction:
		tx := at.TxPipeline()
		get := tx.Get(ctx, key)
		_, err = tx.Exec(ctx)
		op.Reply = get.Val()
	default:
		op.Reply, err = at.Get(ctx, key).Result()
	}
	op.Return = c.now()
	op.Found = err == nil
	op.Outcome = history.OutcomeOf(err)
	c.registers.Add(op)
}
