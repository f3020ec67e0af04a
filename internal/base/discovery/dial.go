package discovery

import (
	"context"
	"errors"
	"net"
	"net/http/httptrace"
	"time"
)

// dialStagger is how long an address of a DNS name is tried alone.
const dialStagger = 100 * time.Millisecond

// RacingDialer connects to the first address of a DNS name that accepts (R39). A net.Dialer alone
// waits at least 2 s for a silent address, which is longer than a failover.
//
// The addresses are different nodes, so each is tried once, and one that refuses does not end the
// dial. Package replicate has its own dialer, which repeats attempts to one node until it answers.
type RacingDialer struct {
	Lookup func(ctx context.Context, host string) ([]string, error)
	Dial   func(ctx context.Context, network, addr string) (net.Conn, error)
}

// NewDialer returns a RacingDialer for the machine's network.
func NewDialer() RacingDialer {
	return RacingDialer{Lookup: net.DefaultResolver.LookupHost, Dial: new(net.Dialer).DialContext}
}

// lookUp calls Lookup, and reports that as a net.Dialer does; see [Opener].
func (d RacingDialer) lookUp(ctx context.Context, host string) ([]string, error) {
	if trace := httptrace.ContextClientTrace(ctx); trace != nil && trace.DNSStart != nil && trace.DNSDone != nil {
		trace.DNSStart(httptrace.DNSStartInfo{Host: host})
		defer trace.DNSDone(httptrace.DNSDoneInfo{})
	}
	return d.Lookup(ctx, host)
}

// DialContext is like [net.Dialer.DialContext].
func (d RacingDialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if network != "tcp" || err != nil || host == "" {
		return d.Dial(ctx, network, addr)
	}
	ips, err := d.lookUp(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	decided := make(chan struct{})
	defer close(decided)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	results := make(chan result)
	try := func(ip string) {
		conn, err := d.Dial(ctx, network, net.JoinHostPort(ip, port))
		select {
		case results <- result{conn, err}:
		case <-decided:
			if err == nil {
				_ = conn.Close() // another address has won
			}
		}
	}
	var errs []error
	for started := 0; len(errs) < len(ips); {
		var next <-chan time.Time
		if started < len(ips) {
			go try(ips[started])
			started++
			next = time.After(dialStagger)
		}
		select {
		case r := <-results:
			if r.err == nil {
				return r.conn, nil
			}
			errs = append(errs, r.err)
		case <-next:
		}
	}
	return nil, errors.Join(errs...)
}
