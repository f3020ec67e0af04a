package workload

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/redis/go-redis/v9"

	"repld/test/torture/serial"
)

// streamStateScript returns the undelivered and the pending jobs of a stream's consumer group.
const streamStateScript = `local key = KEYS[1]
local info, group = redis.call('XINFO', 'GROUPS', key)[1], {}
for i = 1, #info, 2 do group[info[i]] = info[i+1] end
local backlog, pending = {}, {}
for i, entry in ipairs(redis.call('XRANGE', key, '(' .. group['last-delivered-id'], '+')) do
  backlog[i] = entry[2][2]
end
for i, entry in ipairs(redis.call('XPENDING', key, group.name, '-', '+', group.pending + 1)) do
  pending[i] = redis.call('XRANGE', key, entry[1], entry[1])[1][2][2]
end
return {backlog, pending}`

// Snapshot holds the final reads of a load.
type Snapshot struct{ reads []serial.Op }

// ReadFinal reads every key and adds the reads to the history. Call it after Stop. It may be
// repeated until it succeeds.
func (l *Load) ReadFinal(ctx context.Context, route Route) (Snapshot, error) {
	c := l.newClient(route, replyTimeout)
	defer c.close()
	reads, stream := l.finalReads(), l.streamKey()
	state := []serial.Op{{Verb: serial.Backlog, Key: stream}, {Verb: serial.Pending, Key: stream}}
	txns, err := c.execute(ctx,
		multi(reads...), compound(state, []any{"EVAL", streamStateScript, 1, stream}))
	if err != nil {
		return Snapshot{}, err
	}
	l.record(txns)
	return Snapshot{txns[0].Ops}, nil
}

// finalReads returns a read of each key in the history, except for the stream.
func (l *Load) finalReads() []serial.Op {
	l.mu.Lock()
	defer l.mu.Unlock()
	reads := map[string]serial.Op{}
	for _, t := range l.mu.history {
		for _, op := range t.Ops {
			read := serial.Op{Key: op.Key}
			switch op.Verb {
			case serial.Append, serial.Read:
				read.Verb = serial.Read
			case serial.Increment, serial.Get:
				read.Verb = serial.Get
			default:
				read.Verb = serial.Backlog
			}
			reads[op.Key] = read
		}
	}
	delete(reads, l.streamKey())
	return slices.Collect(maps.Values(reads))
}

// ErrLost is returned by Verify when data of the snapshot is missing.
var ErrLost = errors.New("data that was read earlier is lost")

// Verify reads the lists and counters of the snapshot again. They may have grown, because a write
// with an unknown outcome can take effect late.
func (s Snapshot) Verify(ctx context.Context, route Route) error {
	conn := route.open(replyTimeout)
	defer func() { _ = conn.Close() }()
	for _, old := range s.reads {
		if old.Verb == serial.Backlog {
			continue
		}
		reply, err := conn.Do(ctx, command(old)...).Result()
		if err != nil && err != redis.Nil {
			return err
		}
		now := serial.Op{Verb: old.Verb, Key: old.Key}
		if err := decodeResult(&now, reply); err != nil {
			return err
		}
		prefix := now.Values[:min(len(old.Values), len(now.Values))]
		if now.N < old.N || !slices.Equal(prefix, old.Values) {
			return fmt.Errorf("%w: %v, and now %v", ErrLost, old, now)
		}
	}
	return nil
}
