package etcdstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"repld/failover"
)

var _ failover.OwnedStore = (*Store)(nil)

func (s *Store) ownerKey() string { return s.o.Key + ".owner" }

// Owner implements failover.OwnedStore.
func (s *Store) Owner(ctx context.Context) (owner failover.Owner, err error) {
	ctx, cancel := s.withTimeout(ctx)
	defer cancel()
	client, err := s.client(ctx)
	if err != nil {
		return owner, s.wrapError(ctx, "read token owner", err)
	}
	resp, err := client.Get(ctx, s.ownerKey())
	if errors.Is(err, rpctypes.ErrPermissionDenied) {
		return owner, nil // see SetOwner
	}
	if err != nil {
		return owner, s.wrapError(ctx, "read token owner", err)
	}
	if len(resp.Kvs) == 0 {
		return owner, nil
	}
	if err := json.Unmarshal(resp.Kvs[0].Value, &owner); err != nil {
		return owner, fmt.Errorf("etcd key %s: %w: %w", s.ownerKey(), failover.ErrCorrupt, err)
	}
	return owner, nil
}

// SetOwner implements failover.OwnedStore. It does nothing if etcd denies access to the key, which
// the caller detects by reading the owner back.
func (s *Store) SetOwner(ctx context.Context, owner failover.Owner) error {
	doc, err := json.Marshal(owner)
	if err != nil {
		return err
	}
	ctx, cancel := s.withTimeout(ctx)
	defer cancel()
	client, err := s.client(ctx)
	if err == nil {
		_, err = client.Put(ctx, s.ownerKey(), string(doc))
	}
	if errors.Is(err, rpctypes.ErrPermissionDenied) {
		// A role written for an earlier release may cover only the token's own key.
		return nil
	}
	if err != nil {
		return s.wrapError(ctx, "write token owner", err)
	}
	return nil
}
