//go:build e2e

package deploy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"repld/test/support/cluster"
)

// appOptions returns the TLS settings and login of the user app that replctl init wrote below dir.
func appOptions(t *testing.T, dir string) *redis.UniversalOptions {
	t.Helper()
	dir += "/shop/users/app/"
	cert, err := tls.LoadX509KeyPair(dir+"app.crt", dir+"app.key")
	must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(read(t, dir+"ca.crt")))
	config := &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{cert}}
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: time.Second}, Config: config}
	return &redis.UniversalOptions{
		Username:    "app",
		Password:    strings.TrimSpace(read(t, dir+"password")),
		TLSConfig:   config,
		ReadTimeout: time.Second,
		// As docs/operating/clients.md advises. Otherwise the client waits for a deleted pod.
		Dialer:        dialer.DialContext,
		DialerRetries: 1,
	}
}

// writer sets new keys until the test ends, and records which writes were acknowledged.
type writer struct {
	*cluster.Writer
	client    redis.UniversalClient
	unsharded bool // allows MGET, for which a confirmed read needs only one round trip
}

func startWriter(t *testing.T, client redis.UniversalClient, interval time.Duration) *writer {
	logging.Disable() // failed connections are expected
	w := &writer{Writer: cluster.NewWriter(), client: client}
	var running sync.WaitGroup
	running.Go(func() { w.Run(t.Context(), client, interval) })
	t.Cleanup(func() {
		running.Wait()
		_ = client.Close()
	})
	return w
}

func (w *writer) get(ctx context.Context, keys []string) (values []any, err error) {
	if w.unsharded {
		return w.client.MGet(ctx, keys...).Result()
	}
	return cluster.GetEach(ctx, w.client, keys)
}

// verify waits for new writes to succeed, then reads back every acknowledged write (R1).
func (w *writer) verify(t *testing.T, after string) {
	t.Helper()
	began := time.Now()
	progress := w.Progress()
	want := len(progress.Acked) + 20
	until(t, func() error {
		if progress = w.Progress(); len(progress.Acked) < want {
			return fmt.Errorf("no writes after %s: %w", after, progress.LastErr)
		}
		return nil
	})
	lost := progress.Missing(func(keys []string) (values []any) {
		until(t, func() (err error) {
			values, err = w.get(t.Context(), keys)
			return err
		})
		return values
	})
	if len(lost) > 0 {
		t.Fatalf("after %s, %d acknowledged keys are absent or wrong, such as %s", after, len(lost), lost[0])
	}
	t.Logf("%.1f s after %s: all %d writes are present; the longest pause was %.1f s",
		time.Since(began).Seconds(), after, len(progress.Acked), w.Pauses.Take().Seconds())
}
