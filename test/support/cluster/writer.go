package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// Writer sets new keys one after another, and records the acknowledged ones, so that a test can
// look for them later (R1). Each key is its own value, which reveals a value under a wrong key.
type Writer struct {
	// Key, if set before the first write, turns a unique name into a key, such as one of a shard.
	Key func(name string) string
	// Pauses measures the time between acknowledgements.
	Pauses PauseMeter

	id      int64
	writing sync.Mutex // held during a write; guards next
	next    int
	mu      struct {
		sync.Mutex
		Progress
	}
}

// Progress is what a [Writer] has done so far.
type Progress struct {
	Acked   []string // keys, oldest first
	Failed  int
	LastErr error // of the last write
}

// writerIDs keeps the keys of all writers apart.
var writerIDs atomic.Int64

// NewWriter returns a writer with keys of its own.
func NewWriter() *Writer { return &Writer{id: writerIDs.Add(1)} }

// Write sets the next key. A write that ctx interrupts does not count as failed.
func (w *Writer) Write(ctx context.Context, client redis.Cmdable) error {
	w.writing.Lock()
	defer w.writing.Unlock()
	key := fmt.Sprintf("w:%d:%d", w.id, w.next)
	w.next++
	if w.Key != nil {
		key = w.Key(key)
	}
	err := client.Set(ctx, key, key, 0).Err()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.LastErr = err
	if err == nil {
		w.mu.Acked = append(w.mu.Acked, key)
		w.Pauses.Success()
	} else if ctx.Err() == nil {
		w.mu.Failed++
	}
	return err
}

// Run writes once in each interval until ctx is done.
func (w *Writer) Run(ctx context.Context, client redis.Cmdable, interval time.Duration) {
	for tick := time.Tick(interval); ctx.Err() == nil; <-tick {
		_ = w.Write(ctx, client) // recorded in Progress
	}
}

// PauseDuring sends no write while do runs.
func (w *Writer) PauseDuring(do func()) {
	w.writing.Lock()
	defer w.writing.Unlock()
	do()
}

// Progress may be called while w writes.
func (w *Writer) Progress() Progress {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.Progress
}

// Missing passes the acknowledged keys to read in batches, and returns those that are absent or
// have another value.
func (p Progress) Missing(read func(keys []string) (values []any)) (missing []string) {
	for keys := range slices.Chunk(p.Acked, 500) {
		values := read(keys)
		for i, key := range keys {
			if values[i] != key {
				missing = append(missing, key)
			}
		}
	}
	return missing
}

// GetEach is like MGET for keys of any slots. The value of an absent key is "".
func GetEach(ctx context.Context, client redis.Cmdable, keys []string) (values []any, err error) {
	pipe := client.Pipeline()
	for _, key := range keys {
		pipe.Get(ctx, key)
	}
	replies, err := pipe.Exec(ctx)
	if err != nil && !errors.Is(err, redis.Nil) {
		return nil, err
	}
	for _, reply := range replies {
		values = append(values, reply.(*redis.StringCmd).Val())
	}
	return values, nil
}
