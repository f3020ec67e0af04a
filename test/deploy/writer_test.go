//go:build e2e

package deploy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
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
	config := &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{cert}}
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: time.Second}, Config: config}
	return &redis.UniversalOptions{
		Username:    "app",
		Password:    strings.TrimSpace(read(t, dir+"password")),
		TLSConfig:   config,
		ReadTimeout: time.Second,
		// As docs/applications.md advises. Otherwise the client waits for a deleted pod.
		Dialer:        dialer.DialContext,
		DialerRetries: 1,
	}
}

// writer sets new keys until the test ends, and records which writes were acknowledged.
type writer struct {
	client    redis.UniversalClient
	unsharded bool       // allows MGET, for which a confirmed read needs only one round trip
	writing   sync.Mutex // held during a write
	mu        struct {
		sync.Mutex
		acked   []string
		lastErr error
		lastAck time.Time
		pause   time.Duration // the longest time between two acknowledgements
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
		key := fmt.Sprintf("written:%p:%d", w, i)
		w.writing.Lock()
		err := w.client.Set(ctx, key, key, 0).Err()
		w.writing.Unlock()
		w.mu.Lock()
		if w.mu.lastErr = err; err == nil {
			if len(w.mu.acked) > 0 {
				w.mu.pause = max(w.mu.pause, time.Since(w.mu.lastAck))
			}
			w.mu.acked, w.mu.lastAck = append(w.mu.acked, key), time.Now()
		}
		w.mu.Unlock()
		<-tick
	}
}

// pauseDuring sends no write while do runs.
func (w *writer) pauseDuring(do func()) {
	w.writing.Lock()
	defer w.writing.Unlock()
	do()
}

func (w *writer) progress() (acked []string, lastErr error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.acked, w.mu.lastErr
}

// longestPause returns the longest time without an acknowledged write since the last call.
func (w *writer) longestPause() (pause time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	pause, w.mu.pause = w.mu.pause, 0
	return pause
}

func (w *writer) get(ctx context.Context, keys []string) (values []any, err error) {
	if w.unsharded {
		return w.client.MGet(ctx, keys...).Result()
	}
	replies, err := w.client.Pipelined(ctx, func(p redis.Pipeliner) error {
		for _, key := range keys {
			p.Get(ctx, key)
		}
		return nil
	})
	if err != nil && !errors.Is(err, redis.Nil) {
		return nil, err
	}
	for _, reply := range replies {
		values = append(values, reply.(*redis.StringCmd).Val())
	}
	return values, nil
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
			values, err = w.get(t.Context(), keys)
			return err
		})
		for i, key := range keys {
			if values[i] != key {
				t.Fatalf("after %s, the acknowledged key %s is %q", after, key, values[i])
			}
		}
	}
	t.Logf("%.1f s after %s: all %d writes are present; the longest pause was %.1f s",
		time.Since(began).Seconds(), after, len(acked), w.longestPause().Seconds())
}
