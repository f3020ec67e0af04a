package control

import (
	"context"
	"time"

	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
)

// failoverOptions holds the arguments of FAILOVER [TO host port [FORCE]] [ABORT] [TIMEOUT ms].
type failoverOptions struct {
	host, port   string
	force, abort bool
	timeout      time.Duration
}

func parseFailover(c *commands.Call) (o failoverOptions, err error) {
	for i := 1; i < len(c.Args); i++ {
		switch {
		case c.ArgIs(i, "timeout") && i+1 < len(c.Args) && o.timeout == 0:
			i++
			ms, err := c.IntArg(i)
			if err != nil {
				return o, err
			}
			if ms <= 0 || ms > commands.MaxTimeoutMs {
				return o, c.Fail("ERR FAILOVER timeout must be greater than 0")
			}
			o.timeout = time.Duration(ms) * time.Millisecond
		case c.ArgIs(i, "abort") && len(c.Args) == 2:
			o.abort = true
		case c.ArgIs(i, "to") && i+2 < len(c.Args) && o.host == "":
			o.host, o.port = string(c.Args[i+1]), string(c.Args[i+2])
			i += 2
		case c.ArgIs(i, "force") && !o.force:
			o.force = true
		default:
			return o, c.Fail(commands.SyntaxError)
		}
	}
	return o, nil
}

// Failover implements FAILOVER as a switchover. It replies when the switchover is complete, whereas
// Redis replies when it has started.
func Failover(ctx context.Context, c *commands.Call, b backend.Backend) error {
	o, err := parseFailover(c)
	if err != nil {
		return err
	}
	st := b.Status()
	switch {
	case o.abort:
		return c.Fail("ERR No failover in progress.")
	case o.force:
		return c.Fail("ERR FAILOVER FORCE is not supported because it could lose writes: see replctl promote")
	case st.Role != backend.RoleActive:
		return c.Fail("ERR FAILOVER is not valid when server is a replica.")
	case len(st.Standbys) == 0:
		return c.Fail("ERR FAILOVER requires connected replicas.")
	}
	name, ok := findStandby(&st, o.host, o.port)
	if !ok {
		return c.Fail("ERR FAILOVER target HOST and PORT is not a replica.")
	}
	if o.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.timeout)
		defer cancel()
	}
	if err := b.Switchover(ctx, name); err != nil {
		return err
	}
	c.W.OK()
	return nil
}

// findStandby returns the standby that has the given address, or whose name equals host. An empty
// host selects any standby.
func findStandby(st *backend.Status, host, port string) (name string, ok bool) {
	if host == "" {
		return "", true
	}
	for _, b := range st.Standbys {
		if b.Name == host || b.Host == host && resp.FormatInt(int64(b.Port)) == port {
			return b.Name, true
		}
	}
	return "", false
}
