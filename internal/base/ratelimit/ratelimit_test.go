package ratelimit

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestTake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(8<<20, 1<<20)
		want := func(what string, n int, wait time.Duration) {
			t.Helper()
			if got := l.Take(n); got != wait {
				t.Fatalf("%s: wait %v, want %v", what, got, wait)
			}
		}
		want("the bucket starts empty", 4<<20, time.Second/2)
		time.Sleep(time.Hour)
		want("the bucket was full", 1<<20, 0)
		want("it held no more than the burst", 8<<20, time.Second)
		want("a second caller waits for both", 8<<20, 2*time.Second)
		time.Sleep(3 * time.Second)
		want("after a rest", 1<<20, 0)
		l.Set(1<<20, 0)
		want("at a new rate", 1<<20, time.Second)
		l.Set(0, 0)
		want("unlimited", 1<<30, 0)

		l = New(1<<20, NoBurstLimit)
		time.Sleep(time.Minute)
		want("a delay is made up for", 61<<20, time.Second)
	})
}

func TestReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, data := time.Now(), make([]byte, 3<<20)
		n, err := io.Copy(io.Discard, New(1<<20, 0).Reader(t.Context(), bytes.NewReader(data)))
		if took := time.Since(began); err != nil || n != 3<<20 || took != 3*time.Second {
			t.Errorf("%d bytes in %v, %v", n, took, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began = time.Now()
		_, err = io.Copy(io.Discard, New(1, 0).Reader(ctx, bytes.NewReader(data)))
		if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || took != time.Second {
			t.Errorf("a read whose context ends: %v after %v", err, took)
		}
	})
}
