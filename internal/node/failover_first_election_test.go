//go:build integration

package node

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// replyLosingStore writes the token, but reports a timeout.
type replyLosingStore struct{ failover.Store }

func (s replyLosingStore) CompareAndSet(
	ctx context.Context, rev uint64, next failover.Record,
) (failover.Record, error) {
	_, err := s.Store.CompareAndSet(ctx, rev, next)
	return failover.Record{}, errors.Join(err, context.DeadlineExceeded)
}

// Watch keeps the nodes from learning of the write in another way.
func (replyLosingStore) Watch(ctx context.Context, _ uint64) (failover.Record, error) {
	<-ctx.Done()
	return failover.Record{}, ctx.Err()
}

// interruptFirstPromotion returns a stopped pair whose token has an epoch that no node knows.
func interruptFirstPromotion(t *testing.T) *cluster {
	folder := vfs.NewMem()
	losesReplies := true
	c := newCluster(t, 1, func(name string, o *Options) {
		tokenFolder(t, &folder)(name, o)
		if losesReplies {
			o.Token = replyLosingStore{o.Token}
		}
	}, "a", "b")
	c.start()
	until(t, func() error {
		_, err := c.nodes["a"].promote(admin.PromoteRequest{})
		if err != nil && strings.Contains(err.Error(), "could not acquire the token") {
			return nil
		}
		return errors.Join(errors.New("the token was not written"), err)
	})
	c.stop("a")
	c.stop("b")
	losesReplies = false
	return c
}

// R11, R30: only the directory that took the first token proves that nothing was written with it.
func TestRestartDuringFirstPromotion(t *testing.T) {
	for _, name := range []string{"a", "b"} {
		bubble.Run(t, name+" continues", func(t *testing.T) {
			c := interruptFirstPromotion(t)
			c.start()
			if r := c.nodes[name].mustPromote(admin.PromoteRequest{}); r.LossSummary != "" {
				t.Errorf("the promotion reports a loss: %s", r.LossSummary)
			}
		})
	}
	bubble.Run(t, "without that directory", func(t *testing.T) {
		c := interruptFirstPromotion(t)
		c.disks["a"] = vfs.NewMem()
		c.start()
		a := c.nodes["a"]
		until(t, func() error {
			remedies := strings.Join(a.Status(t.Context(), false).Remedies, "; ")
			if !strings.HasSuffix(remedies, "replctl promote a --bootstrap") {
				return errors.New("remedies: " + remedies)
			}
			return nil
		})
		a.refusesPromotion("the token records epoch 1")
		a.mustPromote(admin.PromoteRequest{Bootstrap: true})
		a.mustSet("first")
	})
}
