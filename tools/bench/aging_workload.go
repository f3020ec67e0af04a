package main

import (
	"cmp"
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

const (
	agingQueues  = 4  // keys of each kind of queue
	windowEvents = 10 // in the window of each user of the rate limiter
	minAgingKeys = 10_000

	// No key reaches this TTL, because the live size would then depend on the rate.
	longTTLSeconds = 30 * 24 * 3600

	// Prefixes of keys and members. A number of about numberBytes digits follows each.
	cachePrefix   = "cache:"
	sessionPrefix = "session:"
	jobPrefix     = "application.jobs.notifications.SendReceipt:"
	eventPrefix   = "request:"
	numberBytes   = 9
)

// churn is a workload whose operation adds one element and removes one. Elements are numbered, and
// operation n adds element n + keys. The live size therefore depends on neither rate nor time.
type churn struct {
	add func(c *agingClient, i int)
	// rest queues or sends the commands of operation n that follow add.
	rest func(c *agingClient, n int) error
}

// churns ends with the cache, which only a server that evicts can run.
var churns = [cacheChurn + 1]churn{
	{(*agingClient).pushJob, (*agingClient).popJob},
	{(*agingClient).addByPriority, (*agingClient).popByPriority},
	{(*agingClient).schedule, (*agingClient).takeDue},
	{(*agingClient).addEvent, (*agingClient).slideWindow},
	{(*agingClient).addEntry, (*agingClient).consumeEntry},
	{(*agingClient).addSession, (*agingClient).useSessions},
	{(*agingClient).addToCache, (*agingClient).useCache},
}

const cacheChurn = 6

// agingData is what the clients of one server share.
type agingData struct {
	keys, value int    // elements of each workload, and the bytes of a value
	random      []byte // values are parts of this, and so cannot be compressed

	turn       atomic.Int64
	operations [cacheChurn + 1]atomic.Int64
	refused    atomic.Int64
}

func newAgingData(o options) *agingData {
	d := &agingData{keys: o.keys, value: o.value, random: make([]byte, 4<<20+2*o.value)}
	_, _ = rand.NewChaCha8([32]byte{}).Read(d.random) // never fails
	return d
}

// liveBytes returns the size of the names, values and scores of all workloads but the cache.
func (d *agingData) liveBytes() int {
	const score, streamID = 8, 16
	job, event, session := len(jobPrefix)+numberBytes+score, len(eventPrefix)+numberBytes+score, len(sessionPrefix)+numberBytes
	return d.keys * (3*d.value + 2*job + event + streamID + session)
}

// cacheEntryBytes is like liveBytes, for one hash of the cache.
func (d *agingData) cacheEntryBytes() int {
	return len(cachePrefix) + numberBytes + len("head") + len("body") + 3*d.value
}

// agingClient runs the first workloads of churns in turn. All clients share the turn, so a slow
// workload keeps its share of the operations.
type agingClient struct {
	pipeline
	data      *agingData
	workloads int
	rng       *rand.Rand
	id        []byte
}

func (c *agingClient) call(context.Context, int) error {
	i := int(c.data.turn.Add(1)) % c.workloads
	n := int(c.data.operations[i].Add(1)) - 1
	churns[i].add(c, c.data.keys+n)
	if err := churns[i].rest(c, n); err != nil {
		return err
	}
	return c.flush()
}

// setDeadline allows for long stalls: they are a result, and must not end the run.
func (c *agingClient) setDeadline(t time.Time) error { return c.SetDeadline(t.Add(2 * time.Minute)) }

func (c *agingClient) close() {
	c.data.refused.Add(int64(c.refused))
	_ = c.Close()
}

func (c *agingClient) payload(n int) []byte {
	return c.data.random[c.rng.IntN(len(c.data.random)-n):][:n]
}

// liveElement returns an element that exists during operation n, whatever the other clients do.
func (c *agingClient) liveElement(n int) int { return n + c.data.keys/4 + c.rng.IntN(c.data.keys/2) }

func (c *agingClient) pushJob(i int) {
	c.command("RPUSH", 2).numbered("queue:", i%agingQueues).bytes(c.payload(c.data.value))
}

func (c *agingClient) popJob(n int) error {
	c.command("LPOP", 1).numbered("queue:", n%agingQueues).required()
	return nil
}

// addByPriority makes one job in ten urgent. The others are taken in their order of arrival.
func (c *agingClient) addByPriority(i int) {
	score := i
	if c.rng.IntN(10) > 0 {
		score += 1 << 40
	}
	c.command("ZADD", 3).numbered("priority:", i%agingQueues).number(score).numbered(jobPrefix, keyNumber(i)).required()
}

func (c *agingClient) popByPriority(n int) error {
	c.command("ZPOPMIN", 1).numbered("priority:", n%agingQueues).required()
	return nil
}

// schedule adds jobs out of order. Time is counted in operations: job n is due at operation n.
func (c *agingClient) schedule(i int) {
	due := i ^ 1023
	c.command("ZADD", 3).numbered("schedule:", due%agingQueues).number(due).numbered(jobPrefix, keyNumber(due)).required()
}

func (c *agingClient) takeDue(n int) error {
	c.command("ZRANGEBYSCORE", 6).numbered("schedule:", n%agingQueues).words("-inf").number(n).words("LIMIT", "0", "1").required()
	c.command("ZREM", 2).numbered("schedule:", n%agingQueues).numbered(jobPrefix, keyNumber(n)).required()
	return nil
}

// user returns the user of the rate limiter who causes event i.
func (c *agingClient) user(i int) int { return keyNumber(i % (c.data.keys / windowEvents)) }

func (c *agingClient) addEvent(i int) {
	c.command("ZADD", 3).numbered("limit:", c.user(i)).number(i).numbered(eventPrefix, keyNumber(i)).required()
}

func (c *agingClient) slideWindow(n int) error {
	user := c.user(n + c.data.keys)
	c.command("ZREMRANGEBYSCORE", 3).numbered("limit:", user).words("-inf").number(n)
	c.command("ZCARD", 1).numbered("limit:", user).required()
	c.command("EXPIRE", 2).numbered("limit:", user).number(longTTLSeconds).required()
	return nil
}

// isTrimmed reports whether the stream of entry i is bounded by MAXLEN instead of XDEL.
func isTrimmed(i int) bool { return i%2 == 1 }

func (c *agingClient) addEntry(i int) {
	if isTrimmed(i) {
		c.command("XADD", 6).numbered("stream:", i%agingQueues).words("MAXLEN").number(c.data.keys/agingQueues + largeClients)
	} else {
		c.command("XADD", 4).numbered("stream:", i%agingQueues)
	}
	c.words("*", "v").bytes(c.payload(c.data.value))
}

func (c *agingClient) readGroup(consumer string, stream int) {
	c.command("XREADGROUP", 8).words("GROUP", "workers", consumer, "COUNT", "1", "STREAMS").numbered("stream:", stream).words(">").required()
}

// consumeEntry reads and acknowledges an entry. Now and then, it looks for stuck entries.
func (c *agingClient) consumeEntry(n int) error {
	stream := n % agingQueues
	c.readGroup("worker", stream)
	if err := c.flush(); err != nil {
		return err
	}
	c.id = append(c.id[:0], c.replyString(1)...)
	c.command("XACK", 3).numbered("stream:", stream).words("workers").bytes(c.id).required()
	if !isTrimmed(n) {
		c.command("XDEL", 2).numbered("stream:", stream).bytes(c.id).required()
	}
	if n/agingQueues%16 == 0 {
		c.command("XPENDING", 5).numbered("stream:", stream).words("workers", "-", "+", "10").required()
	}
	return nil
}

func (c *agingClient) addSession(i int) {
	c.command("SET", 4).numbered(sessionPrefix, keyNumber(i)).bytes(c.payload(c.data.value)).words("EX").number(longTTLSeconds)
}

// useSessions reads a session, and lets the oldest one expire.
func (c *agingClient) useSessions(n int) error {
	c.command("GET", 1).numbered(sessionPrefix, keyNumber(c.liveElement(n)))
	c.command("PEXPIRE", 2).numbered(sessionPrefix, keyNumber(n)).words("100").required()
	return nil
}

func (c *agingClient) addToCache(i int) {
	c.command("HSET", 5).numbered(cachePrefix, keyNumber(i)).words("head").bytes(c.payload(c.data.value)).words("body").bytes(c.payload(2 * c.data.value))
}

func (c *agingClient) allowEviction(i int) {
	c.command("EXPIRE", 2).numbered(cachePrefix, keyNumber(i)).number(longTTLSeconds).required()
}

// useCache waits for HSET before it sets the TTL, because HSET may be refused and repeated.
func (c *agingClient) useCache(n int) error {
	if err := c.flush(); err != nil {
		return err
	}
	c.allowEviction(n + c.data.keys)
	c.command("HGETALL", 1).numbered(cachePrefix, keyNumber(c.liveElement(n)))
	return nil
}

// client returns a client that runs the given number of workloads on conn.
func (d *agingData) client(conn *respConn, workloads int, rng *rand.Rand) *agingClient {
	return &agingClient{pipeline: pipeline{respConn: conn}, data: d, workloads: workloads, rng: rng}
}

// fill calls add for each element below n, in pipelines on several connections.
func (d *agingData) fill(ctx context.Context, address string, n int, add func(*agingClient, int)) error {
	var clients sync.WaitGroup
	errs := make([]error, agingQueues)
	for first := range errs {
		clients.Go(func() {
			errs[first] = withPipeline(address, func(p *pipeline) error {
				c := d.client(p.respConn, 0, rand.New(rand.NewPCG(uint64(first), 2)))
				for i := first; i < n; i += agingQueues {
					if add(c, i); len(c.commands) >= 500 {
						if err := cmp.Or(c.flush(), ctx.Err()); err != nil {
							return err
						}
					}
				}
				return c.flush()
			})
		})
	}
	clients.Wait()
	return cmp.Or(errs...)
}

// fillQueues adds the first elements of all workloads but the cache, and leaves one entry of each
// stream pending forever.
func (d *agingData) fillQueues(ctx context.Context, address string) error {
	for _, w := range churns[:cacheChurn] {
		if err := d.fill(ctx, address, d.keys, w.add); err != nil {
			return err
		}
	}
	return d.fill(ctx, address, agingQueues, func(c *agingClient, stream int) {
		c.command("XGROUP", 4).words("CREATE").numbered("stream:", stream).words("workers", "0")
		c.readGroup("stuck", stream)
	})
}

func (d *agingData) fillCache(ctx context.Context, address string) error {
	return d.fill(ctx, address, d.keys, func(c *agingClient, i int) {
		c.addToCache(i)
		c.allowEviction(i)
	})
}
