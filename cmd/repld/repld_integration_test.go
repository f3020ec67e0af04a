//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"go.uber.org/goleak"

	"repld/internal/node/daemon"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/test/support/freeport"
)

func receive(t *testing.T, l *net.UnixConn) string {
	t.Helper()
	if err := l.SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	buf := make([]byte, 1024)
	n, err := l.Read(buf)
	if err != nil {
		t.Fatal(err)
	}
	return string(buf[:n])
}

// A single node becomes ready, accepts a write, reloads its log level, stops cleanly on SIGTERM and
// keeps the write.
func TestDaemon(t *testing.T) {
	defer goleak.VerifyNone(t)
	path := filepath.Join(t.TempDir(), "n")
	l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	t.Setenv("NOTIFY_SOCKET", path)
	c, err := config.Load(config.LoadOptions{File: file(t, "cluster: shop\nnode: a\ndata: d\nwal: {segment_size: 1MiB}\n")})
	if err != nil {
		t.Fatal(err)
	}
	for round := range 2 {
		signals, reloads, ended := make(chan os.Signal, 1), make(chan bool, 1), make(chan error, 1)
		load := func() (*config.Config, error) {
			select {
			case reloads <- true:
			default:
			}
			return c, nil
		}
		go func() {
			ended <- runDaemon(c, load, signals)
		}()
		for receive(t, l) != "READY=1" {
		}
		client := redis.NewClient(&redis.Options{Network: "unix", Addr: c.Client.Socket, MaxRetries: -1})
		var got string
		retryUntilActive(t, func(ctx context.Context) (err error) {
			if round == 0 {
				return client.Set(ctx, "k", "v", 0).Err()
			}
			got, err = client.Get(ctx, "k").Result()
			return err
		})
		if round == 1 && got != "v" {
			t.Fatalf("after the restart: %q", got)
		}
		if err := client.Close(); err != nil {
			t.Fatal(err)
		}
		a := admin.NewClient(c.Admin.Socket)
		if st, err := a.Status(t.Context(), true); err != nil || st.Active != "a" || st.Cluster != "shop" {
			t.Fatalf("status %+v, %v", st, err)
		}
		a.Close()
		signals <- syscall.SIGHUP
		<-reloads
		signals <- syscall.SIGTERM
		for !strings.HasPrefix(receive(t, l), "STOPPING=1") {
		}
		select {
		case err := <-ended:
			if err != nil {
				t.Fatalf("round %d: %v", round, err)
			}
		case <-time.After(30 * time.Second):
			t.Fatal("does not stop")
		}
	}
}

// A node can be stopped during a slow start, such as a repair (R12).
func TestStopWhileStarting(t *testing.T) {
	defer goleak.VerifyNone(t)
	c, err := config.Load(config.LoadOptions{File: file(t, "cluster: shop\nnode: a\ndata: d\n")})
	if err != nil {
		t.Fatal(err)
	}
	pipe := filepath.Join(c.Data, "identity") // reading this FIFO blocks
	if err := errors.Join(os.Mkdir(c.Data, 0o700), syscall.Mkfifo(pipe, 0o600)); err != nil {
		t.Fatal(err)
	}
	signals, ended := make(chan os.Signal, 2), make(chan error, 1)
	go func() {
		ended <- runDaemon(c, nil, signals)
	}()
	w, err := os.OpenFile(pipe, os.O_WRONLY, 0) // returns once the node reads
	if err != nil {
		t.Fatal(err)
	}
	signals <- syscall.SIGHUP
	signals <- syscall.SIGTERM
	select {
	case err := <-ended:
		if !errors.Is(err, daemon.ErrUnclean) {
			t.Errorf("ended with %v", err)
		}
	case <-time.After(10 * time.Second):
		t.Error("does not stop")
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
}

// A permanent listener failure makes the node exit with an error, because nothing would restart it
// after exit code 0.
func TestListenerFails(t *testing.T) {
	defer goleak.VerifyNone(t)
	l, err := freeport.Listen()
	if err != nil {
		t.Fatal(err)
	}
	addr := l.Addr().(*net.TCPAddr)
	_ = l.Close()
	c, err := config.Load(config.LoadOptions{File: file(t, fmt.Sprintf("cluster: shop\nnode: a\ndata: d\nadmin: {http: %q}\n", addr))})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- runDaemon(c, nil, nil) }()
	retryUntilActive(t, func(context.Context) error { return breakListener(addr.Port) })
	select {
	case err := <-ended:
		if err == nil || !strings.Contains(err.Error(), "health") {
			t.Fatalf("ended with %v", err)
		}
	case <-time.After(30 * time.Second):
		t.Fatal("does not stop")
	}
}

// breakListener makes Accept fail on this process's listener at port.
func breakListener(port int) error {
	for fd := range 1024 {
		at, _ := syscall.Getsockname(fd)
		listens, _ := syscall.GetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_ACCEPTCONN)
		if in, ok := at.(*syscall.SockaddrInet4); ok && in.Port == port && listens == 1 {
			return syscall.Shutdown(fd, syscall.SHUT_RDWR)
		}
	}
	return fmt.Errorf("nobody listens at port %d", port)
}

// retryUntilActive repeats do until the single node is active.
func retryUntilActive(t *testing.T, do func(ctx context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	for {
		err := do(ctx)
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("the node does not take over: %v", err)
		}
	}
}

// runDaemon runs the node of c with the signal handling of a real process.
func runDaemon(c *config.Config, load func() (*config.Config, error), signals <-chan os.Signal) error {
	if load == nil {
		load = func() (*config.Config, error) { return c, nil }
	}
	return (&app{err: io.Discard}).runWithSignals(signals, c, func(ctx context.Context, p *daemon.Process) error {
		return p.Run(ctx, c, load)
	})
}
