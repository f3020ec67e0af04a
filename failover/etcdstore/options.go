package etcdstore

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"time"

	"repld/failover"
)

// Options configures a Store.
type Options struct {
	Endpoints []string      // URLs or host:port of the etcd cluster, required
	Key       string        // required; the same on all nodes, and unique to the group
	Username  string        // empty: no authentication
	Password  string        // password of Username
	TLS       *tls.Config   // nil: plain text
	Timeout   time.Duration // timeout of Load and CompareAndSet, default 5 s
	Logger    *slog.Logger  // default discards
}

// EnsureDefaults sets unset fields to their defaults.
func (o *Options) EnsureDefaults() {
	if o.Timeout == 0 {
		o.Timeout = 5 * time.Second
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Validate returns an error if an option is invalid.
func (o *Options) Validate() error {
	if len(o.Endpoints) == 0 || o.Key == "" || o.Timeout < 0 {
		return fmt.Errorf("etcd store: endpoints %v, key %q, timeout %s: %w", o.Endpoints, o.Key, o.Timeout, failover.ErrInvalid)
	}
	return nil
}
