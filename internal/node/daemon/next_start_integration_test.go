//go:build integration

package daemon

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"

	"repld/internal/operate/config"
)

func TestOnlyUnusableNewResourcesAreFaults(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	taken := l.Addr().String()
	_, port, _ := net.SplitHostPort(taken)
	dir := t.TempDir()
	for _, x := range []struct {
		was, is config.Client
		want    error
	}{
		{is: config.Client{TCP: "127.0.0.1:0", Socket: dir + "/new/s"}},
		{is: config.Client{TCP: taken}, want: syscall.EADDRINUSE},
		{is: config.Client{TCP: ":" + port, Bind: []string{"127.0.0.1"}}, want: syscall.EADDRINUSE},
		{was: config.Client{TCP: taken}, is: config.Client{ForwardListen: taken}},
	} {
		_, err := checkNewResources([]*config.Config{{Client: x.was}}, &config.Config{Client: x.is, Data: dir + "/new/d"})
		if left, _ := os.ReadDir(dir); !errors.Is(err, x.want) || len(left) > 0 {
			t.Errorf("%+v: %v; it has left %v", x.is, err, left)
		}
	}
}

func TestAddressOfGroupThatIsOpeningIsNoFault(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	w := newWatched(t)
	next := &config.Config{Client: config.Client{TCP: l.Addr().String()}}
	release := w.files.claim(next)
	if _, err := checkNewResources(w.files.runningConfigs(), next); err != nil {
		t.Errorf("while a group has the address: %v", err)
	}
	release()
	if _, err := checkNewResources(w.files.runningConfigs(), next); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("while another process has it: %v", err)
	}
}
