//go:build integration

package server

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"repld/internal/redis/backend"
	"repld/wal"
)

// With batched I/O, each connection gets its own replies, complete and in order, however large they
// are and however slowly it reads. Some connections are killed, and finally the server closes while
// all are busy. Until then, every other connection is answered.
func TestIOBatch(t *testing.T) {
	s, path := startServer(t, Options{Backend: newFake(t)})
	const clients = 200 // more than sockio.MaxBatch
	stop, began := make(chan struct{}), make(chan struct{}, clients)
	var all sync.WaitGroup
	var closing atomic.Bool
	for i := range clients {
		conn, err := net.Dial("unix", path)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		all.Go(func() {
			ended := ioBatchClient(conn, i, stop, began)
			if ended != nil && i%10 != 9 && !closing.Load() {
				t.Errorf("client %d: %v", i, ended)
			}
		})
	}
	for range clients {
		<-began
	}
	killer := dial(t, path)
	for _, m := range regexp.MustCompile(`id=(\d+) [^=]*=[^=]*=[^=]*=\d+ name=\d*9 `).FindAllStringSubmatch(killer.do("CLIENT LIST"), -1) {
		if got := killer.do("CLIENT KILL ID " + m[1]); got != ":1" {
			t.Errorf("kill %s: %s", m[1], got)
		}
	}
	eventually(t, "the killed are gone", func() bool { return s.Stats().Clients == clients-clients/10+1 })
	closing.Store(true)
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	close(stop)
	all.Wait()
}

// ioBatchClient writes values and reads them back until stop is closed. It returns an error if it
// ends earlier.
func ioBatchClient(conn net.Conn, i int, stop <-chan struct{}, began chan<- struct{}) error {
	rng := rand.New(rand.NewPCG(uint64(i), 1))
	r := bufio.NewReader(conn)
	_ = conn.SetDeadline(time.Now().Add(30 * time.Second))
	request, want := encode("CLIENT", "SETNAME", fmt.Sprint(i)), "+OK\r\n"
	for n := 0; ; n++ {
		if _, err := io.WriteString(conn, request); err != nil {
			return err
		}
		got := make([]byte, len(want))
		if _, err := io.ReadFull(r, got); err != nil {
			return err
		}
		if string(got) != want {
			return fmt.Errorf("request %d: got %.60q, want %.60q", n, got, want)
		}
		if n == 3 {
			began <- struct{}{}
		}
		select {
		case <-stop:
			return nil
		default:
		}
		value := strings.Repeat(fmt.Sprint(i, "."), 1+rng.IntN(40))
		if rng.IntN(50) == 0 {
			value = strings.Repeat(value, 1+rng.IntN(3000)) // more than a socket takes at once
		}
		key := fmt.Sprint("key", i)
		request, want = encode("SET", key, value), "+OK\r\n"
		for range rng.IntN(4) {
			request += encode("GET", key)
			want += fmt.Sprintf("$%d\r\n%s\r\n", len(value), value)
		}
	}
}

// gatedBackend blocks each submission until the test releases it, and never delivers a result.
type gatedBackend struct {
	*fakeBackend
	came, gate chan struct{}
}

func (g *gatedBackend) Submit(context.Context, func(backend.Sequence) error, func(wal.LSN, error)) {
	g.came <- struct{}{}
	<-g.gate
}

// The server closes while it executes one connection of a read batch. The remaining connections are
// abandoned too, although the Backend never answers.
func TestCloseDuringIOBatch(t *testing.T) {
	g := &gatedBackend{newFake(t), make(chan struct{}, 100), make(chan struct{})}
	s, path := startServer(t, Options{Backend: g})
	first := dial(t, path)
	first.send(encode("SET", "a", "1"))
	<-g.came // the loop is blocked, so the next requests are read in one batch
	var others []*peer
	for range 20 {
		p := dial(t, path)
		p.send(encode("SET", "a", "1"))
		others = append(others, p)
	}
	g.gate <- struct{}{}
	<-g.came
	closed := make(chan error)
	go func() { closed <- s.Close() }()
	<-s.ctx.Done()
	close(g.gate)
	if err := <-closed; err != nil {
		t.Error(err)
	}
	for _, p := range append(others, first) {
		got, err := io.ReadAll(p.conn)
		if err != nil && !errors.Is(err, syscall.ECONNRESET) || len(got) > 0 && string(got) != "-"+unknownWrite+"\r\n" {
			// Nothing if the request was not executed.
			t.Errorf("got %q, %v", got, err)
		}
	}
}
