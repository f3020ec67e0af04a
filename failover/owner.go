package failover

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"repld/internal/base/durable"
	"repld/internal/base/envelope"
)

// Owner names the group and the history that a token store belongs to (R23). It is stored beside
// the Record, because older programs reject unknown fields there.
type Owner struct {
	Name    string `json:"name"` // cluster/group
	History string `json:"history"`
}

// OwnedStore is a Store that records its Owner. A store outside the data directory needs one,
// because a copied configuration can point another cluster at it.
type OwnedStore interface {
	Store
	// Owner returns the zero Owner if none is recorded.
	Owner(ctx context.Context) (Owner, error)
	// SetOwner replaces the owner durably. Only the holder of the token calls it.
	SetOwner(ctx context.Context, owner Owner) error
}

var _ OwnedStore = (*FileStore)(nil)

const ownerFile = "owner"

// Owner implements OwnedStore.
func (s *FileStore) Owner(ctx context.Context) (Owner, error) {
	var owner Owner
	_, err := s.withIOLock(ctx, func() (Record, error) {
		path := s.o.FS.PathJoin(s.o.Dir, ownerFile)
		b, err := durable.ReadFile(s.o.FS, path, maxTokenSize)
		if errors.Is(err, fs.ErrNotExist) {
			return Record{}, nil
		}
		if err != nil {
			return Record{}, err
		}
		_, doc, err := envelope.Decode(ownerMagic, b)
		if err != nil {
			return Record{}, fmt.Errorf("%w; remove the file if the folder belongs to this cluster",
				&CorruptError{File: path, Reason: err.Error()})
		}
		return Record{}, json.Unmarshal(doc, &owner)
	})
	if err != nil {
		return Owner{}, err
	}
	return owner, nil
}

// SetOwner implements OwnedStore.
func (s *FileStore) SetOwner(ctx context.Context, owner Owner) error {
	doc, err := json.Marshal(owner)
	if err != nil {
		return err
	}
	_, err = s.withIOLock(ctx, func() (Record, error) {
		tmp := s.o.FS.PathJoin(s.o.Dir, tempPrefix+rand.Text())
		err := durable.WriteFile(s.o.FS, tmp, envelope.Encode(ownerMagic, 0, doc))
		if err == nil {
			err = s.o.FS.Rename(tmp, s.o.FS.PathJoin(s.o.Dir, ownerFile))
		}
		if err != nil {
			_ = s.o.FS.Remove(tmp) // it may not exist
			return Record{}, err
		}
		return Record{}, durable.SyncDir(s.o.FS, s.o.Dir)
	})
	return err
}
