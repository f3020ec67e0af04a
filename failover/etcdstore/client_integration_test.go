//go:build integration

package etcdstore

import (
	"context"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"repld/failover/tokentest"
)

// enableAuth creates a user and makes etcd require authentication.
func (s *server) enableAuth(user, password string) {
	s.t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{s.url}})
	if err != nil {
		s.t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	if _, err := c.UserAdd(ctx, user, password); err != nil {
		s.t.Fatal(err)
	}
	if _, err := c.UserGrantRole(ctx, user, "root"); err != nil {
		s.t.Fatal(err)
	}
	if _, err := c.AuthEnable(ctx); err != nil {
		s.t.Fatal(err)
	}
	s.user, s.password = user, password
}

// A store with credentials opens while etcd is down, and logs in once it is back.
func TestLoginWhenEtcdIsBack(t *testing.T) {
	s := startEtcd(t)
	s.enableAuth("root", "secret")
	s.kill()
	st := s.open("/token")
	defer st.Close()
	soon, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if rec, err := st.Load(soon); err == nil {
		t.Fatalf("loaded without etcd: %+v", rec)
	}
	s.start()
	if _, err := st.CompareAndSet(t.Context(), 0, tokentest.Next(1, "a")); err != nil {
		t.Fatal(err)
	}
	s.password = "wrong"
	other := s.open("/token")
	defer other.Close()
	if _, err := other.Load(t.Context()); err == nil || !strings.Contains(err.Error(), "authentication failed") {
		t.Errorf("with a wrong password: %v", err)
	}
}

// etcd forgets a login when it restarts. Setting the same password again has that effect too, and
// does not depend on what etcd replays from its log.
func TestForgottenLoginIsRepeated(t *testing.T) {
	s := startEtcd(t)
	s.enableAuth("root", "secret")
	st := s.open("/token")
	defer st.Close()
	client, err := st.client(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.UserChangePassword(t.Context(), "root", "secret"); err != nil {
		t.Fatal(err)
	}
	if _, err := st.CompareAndSet(t.Context(), 0, tokentest.Next(1, "a")); err != nil {
		t.Error(err)
	}
}

// TestPasswordChanged checks that a store works after SetPassword, even if the old password is no
// longer valid.
func TestPasswordChanged(t *testing.T) {
	s := startEtcd(t)
	s.enableAuth("root", "one")
	st := s.open("/t/token")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := st.Load(ctx); err != nil {
		t.Fatal(err)
	}
	client, err := st.client(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.UserChangePassword(ctx, "root", "two"); err != nil {
		t.Fatal(err)
	}
	if err := st.SetPassword("two"); err != nil {
		t.Error(err)
	}
	if _, err := st.Load(ctx); err != nil {
		t.Errorf("with the new password: %v", err)
	}
	if err := st.SetPassword("one"); err != nil {
		t.Error(err)
	}
	if _, err := st.Load(ctx); err == nil {
		t.Error("the old password still works")
	}
}
