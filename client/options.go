package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"repld/internal/base/discovery"
)

// Options configure a Client. The zero value of a field selects its default.
type Options struct {
	// Addrs lists the nodes, each as host:port or the path of a unix socket. One socket is enough
	// if its node forwards commands to the active.
	Addrs []string
	// Sentinels lists Sentinel endpoints as host:port. The nodes that they report are tried in
	// addition to Addrs.
	Sentinels []string
	// Name is the group's name at the Sentinels. Required with Sentinels.
	Name string
	// User is the user to authenticate as, with Password. Default: the user "default".
	User string
	// Password authenticates the client to the nodes; "" means no authentication.
	Password string
	// CurrentPassword returns the password for each new connection, if Password is "". May be nil.
	CurrentPassword func() string
	// Database is the database to select, 0 to 15. Default 0.
	Database int
	// TLS configures TLS for TCP connections to nodes; nil means plain text. Unix sockets never use
	// TLS. ServerName defaults to the host of the address.
	TLS *tls.Config
	// SentinelTLS is like TLS, for connections to Sentinels.
	SentinelTLS *tls.Config
	// SentinelPassword authenticates the client to the Sentinels.
	SentinelPassword string
	// Timeout ends a call whose context has no earlier deadline. Default 30 s.
	Timeout time.Duration
	// Retention is how long the active keeps the result of Do. It must be at least Timeout and at
	// most 7 days. Default 10 min.
	Retention time.Duration
	// Attempt is the timeout of one attempt, including connecting and waiting for the reply. It
	// must be longer than the node's commit_timeout. Default 15 s.
	Attempt time.Duration
	// Probe is the timeout for asking one node whether it is the active. Calls through a standby
	// that is silent for this long move to another node. It does not include the look-up of a
	// name, and a slower handshake continues while another is tried. Default 1 s.
	Probe time.Duration
	// MinRetry and MaxRetry bound the exponential backoff between attempts. Default 2 ms and 250
	// ms.
	MinRetry, MaxRetry time.Duration
	// PoolSize is the maximum number of connections for commands to the active. The search for the
	// active has one more to each address. Default 16.
	PoolSize int
	// Dial opens a connection, and must return when ctx is done. Default: a net.Dialer that
	// tries the next address of a DNS name after 100 ms, without giving up the earlier ones.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// EnsureDefaults fills in the fields that are zero.
func (o *Options) EnsureDefaults() {
	def := func(p *time.Duration, v time.Duration) {
		if *p == 0 {
			*p = v
		}
	}
	def(&o.Timeout, 30*time.Second)
	def(&o.Retention, 10*time.Minute)
	def(&o.Attempt, 15*time.Second)
	def(&o.Probe, time.Second)
	def(&o.MinRetry, 2*time.Millisecond)
	def(&o.MaxRetry, 250*time.Millisecond)
	if o.PoolSize == 0 {
		o.PoolSize = 16
	}
	if o.Dial == nil {
		o.Dial = discovery.NewDialer().DialContext
	}
}

const maxRetention = 7 * 24 * time.Hour

// Validate returns an error that lists all invalid options.
func (o *Options) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf("client options: "+format, args...)) }
	if len(o.Addrs)+len(o.Sentinels) == 0 {
		bad("no addresses")
	}
	if len(o.Sentinels) > 0 && o.Name == "" {
		bad("sentinels without the group's name")
	}
	if o.Retention < time.Millisecond || o.Retention > maxRetention {
		bad("retention %s is not between 1ms and %s", o.Retention, maxRetention)
	}
	if o.Retention < o.Timeout {
		bad("retention %s is shorter than timeout %s: a retry could arrive after the stored result has expired", o.Retention, o.Timeout)
	}
	if o.Timeout <= 0 || o.Attempt <= 0 || o.Probe <= 0 || o.MinRetry <= 0 || o.MaxRetry < o.MinRetry || o.PoolSize <= 0 {
		bad("timeouts and sizes must be positive, and max retry not below min retry")
	}
	if o.Database < 0 || o.Database > 15 {
		bad("database %d is not between 0 and 15", o.Database)
	}
	if o.User != "" && o.Password == "" && o.CurrentPassword == nil {
		bad("user %s without a password", o.User)
	}
	return errors.Join(errs...)
}
