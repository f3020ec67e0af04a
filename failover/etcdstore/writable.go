package etcdstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Writable returns an error if etcd is unreachable or would reject writes. An etcd whose database
// is full still serves reads, but rejects writes until an operator clears its alarm. The check
// writes nothing.
func (s *Store) Writable(ctx context.Context) error {
	ctx, cancel := s.withTimeout(ctx)
	defer cancel()
	client, err := s.client(ctx)
	if err != nil {
		return err
	}
	var silent []error
	endpoints := client.Endpoints()
	for i, e := range endpoints {
		st, err := memberStatus(ctx, client, e, len(endpoints)-i)
		if err == nil {
			return checkAlarms(st.Errors) // every member reports the alarms of the whole cluster
		}
		silent = append(silent, s.wrapError(ctx, "query "+e, err))
	}
	return errors.Join(silent...)
}

// memberStatus queries one member, using at most 1/left of the remaining time.
func memberStatus(ctx context.Context, client *clientv3.Client, endpoint string, left int) (*clientv3.StatusResponse, error) {
	if end, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(end)/time.Duration(left))
		defer cancel()
	}
	return client.Status(ctx, endpoint)
}

var errWritesRejected = errors.New("etcd rejects writes")

// checkAlarms returns an error if any of the alarms blocks writes.
func checkAlarms(alarms []string) error {
	for _, a := range alarms {
		switch {
		case strings.Contains(a, "NOSPACE"):
			return fmt.Errorf("%w: its database is full (alarm NOSPACE); compact and defragment it, then: etcdctl alarm disarm", errWritesRejected)
		case strings.Contains(a, "CORRUPT"):
			return fmt.Errorf("%w: it found its data damaged (alarm CORRUPT)", errWritesRejected)
		}
	}
	return nil
}
