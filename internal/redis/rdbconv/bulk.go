package rdbconv

import (
	"context"

	"repld/internal/kv"
	"repld/internal/redis/rdb"
)

// BulkLoad builds a new state from the parts of an RDB file.
type BulkLoad struct {
	*kv.BulkLoad
	loader  *Loader
	scratch *kv.Unlogged
}

// NewBulkLoad is like [kv.Unlogged.NewBulkLoad]. The records of scratch must have [LoadTime].
func (l *Loader) NewBulkLoad(
	ctx context.Context, scratch *kv.Unlogged, dir string,
) (*BulkLoad, error) {
	b, err := scratch.NewBulkLoad(ctx, dir)
	if err != nil {
		return nil, err
	}
	return &BulkLoad{BulkLoad: b, loader: l, scratch: scratch}, nil
}

// Add is like [Loader.Load].
func (b *BulkLoad) Add(p *rdb.Part) error {
	load := func(t *kv.Txn) error { return b.loader.Load(t, p) }
	var err error
	switch {
	case p.Library != nil:
		return b.scratch.Write(load)
	case p.Type == rdb.String && len(p.Text) >= kv.LargeStringBytes:
		err = b.upload(p)
	default:
		err = b.Write(load)
	}
	if err != nil || !p.Last {
		return err
	}
	return b.EndKey()
}

// upload writes a large string without a second copy in memory.
func (b *BulkLoad) upload(p *rdb.Part) error {
	u := kv.NewUpload(p.Key, p.Text)
	defer u.End()
	for u.Remaining() > 0 {
		err := b.Write(func(t *kv.Txn) error {
			t.SelectDB(p.DB)
			return t.UploadNextPart(u)
		})
		if err == nil {
			err = b.EndRecord()
		}
		if err != nil {
			return err
		}
	}
	return b.Write(func(t *kv.Txn) error {
		t.AttachUpload(u)
		return b.loader.Load(t, p)
	})
}
