package migrate

import (
	"context"
	"errors"

	"repld/internal/kv"
	"repld/internal/redis/psyncclient"
)

// stream is the replication stream of a single server, or of one shard of a Redis Cluster.
type stream struct {
	*progress
	scope keyScope
	shard int // index in shardedMark.Shards; unused for a single server
}

// streamPosition is the point from which a stream continues.
type streamPosition struct {
	psyncclient.ReplOffset
	db int // the selected database
}

// fields returns where m stores the position of s.
func (s stream) fields(m *migrationMark) (offset *psyncclient.ReplOffset, db *int) {
	if m.Sharded == nil {
		return &m.ReplOffset, &m.DB
	}
	shard := &m.Sharded.Shards[s.shard]
	return &shard.ReplOffset, &shard.DB
}

func (s stream) position(m migrationMark) streamPosition {
	offset, db := s.fields(&m)
	return streamPosition{*offset, *db}
}

// advance stores the position to. It fails unless the stored position is from, so no part of the
// stream is repeated or skipped.
func (s stream) advance(t *kv.Txn, from, to streamPosition) error {
	m, _, err := readMark(t)
	if err != nil {
		return err
	}
	if s.position(m) != from {
		return errors.New("an earlier record has failed, or another link has advanced the import")
	}
	offset, db := s.fields(&m)
	*offset, *db = to.ReplOffset, to.db
	return storeMark(t, m)
}

// lag returns the uncommitted bytes of the stream with the replication ID id, or -1 if unknown.
func (p *progress) lag(ctx context.Context, source psyncclient.Source, id string) int64 {
	var end int64
	if psyncclient.WithConn(ctx, source, func(c *psyncclient.Conn) (err error) {
		end, err = c.SourceOffset(id)
		return err
	}) != nil {
		return -1
	}
	return max(0, end-p.committed.Load())
}
