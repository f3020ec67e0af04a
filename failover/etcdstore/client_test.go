package etcdstore

import (
	"testing"
	"time"
)

// etcd closes connections that are pinged while idle, or more often than every 5 s. The minimum
// interval of gRPC is 10 s.
func TestPings(t *testing.T) {
	t.Parallel()
	s, err := Open(Options{Endpoints: []string{"127.0.0.1:1"}, Key: "/token"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if c := s.config(t.Context()); c.PermitWithoutStream || c.DialKeepAliveTime < 10*time.Second {
		t.Errorf("idle pings: %t, every %s", c.PermitWithoutStream, c.DialKeepAliveTime)
	}
}
