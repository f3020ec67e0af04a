package test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/cluster"
)

// TestFirstContact: what `replctl init` writes starts as it is, on three machines (here: addresses), and goes on when the active is killed; clients find it with TLS and the password.
func TestFirstContact(t *testing.T) {
	s := newShop(t, "a", "b", "w:witness")
	var guides []string
	for name, host := range s.hosts {
		s.start(name)
		guides = append(guides, host+":"+s.ports["sentinel-port"])
	}
	client := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "shop", SentinelAddrs: guides, Password: s.password(), TLSConfig: s.tls()})
	defer client.Close()
	write := func(key string) {
		t.Helper()
		cluster.Until(t, time.Minute, func() error { return client.Set(t.Context(), key, key, 0).Err() })
	}
	write("before")
	role := func(name string) string {
		c := redis.NewClient(&redis.Options{Addr: s.hosts[name] + ":" + s.ports["client-port"], Password: s.password(), TLSConfig: s.tls()})
		defer c.Close()
		reply, _ := c.Do(t.Context(), "ROLE").Slice()
		return fmt.Sprint(reply)
	}
	active := "a"
	if strings.HasPrefix(role("b"), "[master") {
		active = "b"
	}
	if err := s.nodes[active].Process.Kill(); err != nil {
		t.Fatal(err)
	}
	write("after")
	if got, err := client.Get(t.Context(), "before").Result(); err != nil || got != "before" {
		t.Fatalf("%q, %v", got, err)
	}
}
