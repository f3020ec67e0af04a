package psyncserver

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"

	"repld/internal/base/connlimit"
)

var errNoView = errors.New("no view")

// closedSource admits replicas, and then has no state for them.
type closedSource struct{ Source }

func (closedSource) CheckReplicasAllowed() error  { return nil }
func (closedSource) UnexpiredView() (View, error) { return nil, errNoView }

func TestReplicaOverLimitIsCountedAndLogged(t *testing.T) {
	var log strings.Builder
	h := &Hub{Source: closedSource{}, LogLimiter: connlimit.NewLogLimiter(slog.New(slog.NewTextHandler(&log, nil)), nil)}
	defer h.LogLimiter.Close()
	counter := connlimit.Rejection{Listener: connlimit.Client, Reason: "replicas"}
	before := connlimit.Rejections()[counter]
	conn, _ := net.Pipe()
	for i := range maxLinks + 2 {
		if err := h.Serve(t.Context(), conn, ReplConf{}, func() {}); errors.Is(err, errNoView) != (i < maxLinks) {
			t.Fatalf("replica %d: %v", i+1, err)
		}
		h.addLink(&link{})
	}
	if n := connlimit.Rejections()[counter] - before; n != 2 || strings.Count(log.String(), "Redis replica refused") != 1 {
		t.Errorf("counted %d, logged %q", n, &log)
	}
}

// relaySource has no state of its own, and relays file unless that is empty.
type relaySource struct {
	closedSource
	file string
}

func (s relaySource) ExportOfActive(_ context.Context, _ ReplConf, w io.Writer) error {
	if s.file == "" {
		return errNoView
	}
	_, err := io.WriteString(w, s.file)
	return err
}

func TestOnlyReplicaThatGetsDataIsAccepted(t *testing.T) {
	relayed := ReplConf{RDBOnly: true, FunctionsOnly: true, FromActive: true}
	for _, c := range []struct {
		conf ReplConf
		file string
		want int
	}{{ReplConf{}, "", 0}, {relayed, "", 0}, {relayed, "REDIS", 1}} {
		h := &Hub{Source: relaySource{file: c.file}, Logger: slog.New(slog.DiscardHandler)}
		conn, replica := net.Pipe()
		if err := replica.Close(); err != nil {
			t.Fatal(err)
		}
		accepted := 0
		err := h.Serve(t.Context(), conn, c.conf, func() { accepted++ })
		if accepted != c.want || (err == nil) != (c.want == 1) {
			t.Errorf("%+v: accepted %d times, error %v", c, accepted, err)
		}
	}
}
