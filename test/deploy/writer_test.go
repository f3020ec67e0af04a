//go:build e2e

package deploy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
)

// appOptions returns the TLS settings and login of the user app that replctl init wrote below dir.
func appOptions(t *testing.T, dir string) *redis.UniversalOptions {
	t.Helper()
	dir += "/shop/users/app/"
	cert, err := tls.LoadX509KeyPair(dir+"app.crt", dir+"app.key")
	must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(read(t, dir+"ca.crt")))
	return &redis.UniversalOptions{
		Username:    "app",
		Password:    strings.TrimSpace(read(t, dir+"password")),
		TLSConfig:   &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{cert}},
		DialTimeout: time.Second,
		ReadTimeout: time.Second,
	}
}

// writer sets new keys until the test ends, and records which writes were acknowledged.
type writer struct {
	client redis.UniversalClient
	mu     struct {
		sync.Mutex
		acked   []string
		lastErr error
	}
}

func startWriter(t *testing.T, client redis.UniversalClient, interval time.Duration) *writer {
	logging.Disable() // failed connections are expected
	w := &writer{client: client}
	var running sync.WaitGroup
	running.Go(func() { w.run(t.Context(), interval) })
	t.Cleanup(func() {
		running.Wait()
		_ = client.Close()
	})
	return w
}

func (w *writer) run(ctx context.Context, interval time.Duration) {
	for i, tick := 0, time.Tick(interval); ctx.Err() == nil; i++ {
		key := fmt.Sprint("written:", i)
		err := w.client.Set(ctx, key, key, 0).Err()
		w.mu.Lock()
		if w.mu.lastErr = err; err == nil {
			w.mu.acked = append(w.mu.acked, key)
		}
		w.mu.Unlock()
		<-tick
	}
}

func (w *writer) progress() (acked []string, lastErr error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.acked, w.mu.lastErr
}

// verify waits for new writes to succeed, then reads back every acknowledged write (R1).
func (w *writer) verify(t *testing.T, after string) {
	t.Helper()
	began := time.Now()
	acked, _ := w.progress()
	want := len(acked) + 20
	until(t, func() (err error) {
		if acked, err = w.progress(); len(acked) < want {
			return fmt.Errorf("no writes after %s: %w", after, err)
		}
		return nil
	})
	for keys := range slices.Chunk(acked, 500) {
		var values []any
		until(t, func() (err error) {
			values, err = w.client.MGet(t.Context(), keys...).Result()
			return err
		})
		for i, key := range keys {
			if values[i] != key {
				t.Fatalf("after %s, the acknowledged key %s is %v", after, key, values[i])
			}
		}
	}
	t.Logf("%.1f s after %s: all %d writes are present", time.Since(began).Seconds(), after, len(acked))
}
