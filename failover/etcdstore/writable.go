package etcdstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Writable says why the token could not be written although it can be read: an etcd whose database is full refuses every write until a person has cleared its alarm. Nothing is written to
// find that out. An etcd that does not answer is an error as well.
func (s *Store) Writable(ctx context.Context) error {
	ctx, cancel := s.bound(ctx)
	defer cancel()
	client, err := s.client(ctx)
	if err != nil {
		return err
	}
	var silent []error
	endpoints := client.Endpoints()
	for i, e := range endpoints {
		st, err := status(ctx, client, e, len(endpoints)-i)
		if err == nil {
			return refuses(st.Errors) // every member knows the alarms of all
		}
		silent = append(silent, s.explain(ctx, "query "+e, err))
	}
	return errors.Join(silent...)
}

// status asks one member, for at most its part of the time that is left for so many.
func status(ctx context.Context, client *clientv3.Client, endpoint string, left int) (*clientv3.StatusResponse, error) {
	if end, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(end)/time.Duration(left))
		defer cancel()
	}
	return client.Status(ctx, endpoint)
}

var errRefuses = errors.New("etcd rejects writes")

// refuses finds the alarms that stop writes among those that a member tells.
func refuses(alarms []string) error {
	for _, a := range alarms {
		switch {
		case strings.Contains(a, "NOSPACE"):
			return fmt.Errorf("%w: its database is full (alarm NOSPACE); compact and defragment it, then: etcdctl alarm disarm", errRefuses)
		case strings.Contains(a, "CORRUPT"):
			return fmt.Errorf("%w: it found its data damaged (alarm CORRUPT)", errRefuses)
		}
	}
	return nil
}
