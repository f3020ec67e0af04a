package psyncserver

import (
	"errors"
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
		if err := h.Serve(t.Context(), conn, ReplConf{}); errors.Is(err, errNoView) != (i < maxLinks) {
			t.Fatalf("replica %d: %v", i+1, err)
		}
		h.addLink(&link{})
	}
	if n := connlimit.Rejections()[counter] - before; n != 2 || strings.Count(log.String(), "Redis replica refused") != 1 {
		t.Errorf("counted %d, logged %q", n, &log)
	}
}
