package main

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"repld/test/support/cluster/harness"
)

const (
	startTimeout = 30 * time.Second
	pollInterval = 20 * time.Millisecond
)

// deployment is a running instance of a system.
type deployment struct {
	all     []*process    // those that should be running
	loads   uint64        // number of loads run so far
	timeout time.Duration // of poll; default startTimeout

	// For systems that use the Redis protocol: the socket, and whether WAIT 1 follows each SET.
	socket string
	wait   bool
	user   harness.User // zero if the socket needs no login
	// connector opens the connections of the load, if that takes more than dialing the socket.
	connector func(context.Context) (net.Conn, error)
	// waitReplicated waits until all replicas have caught up.
	waitReplicated func(ctx context.Context) error

	// Only for repld, and for systems that run on the machines of a cluster.
	cluster *harness.Cluster
	nodes   []*repldNode // those with data
	// metricsURL is that of the active; only for a cluster of replctl init with an archive.
	metricsURL string

	// For other systems: open creates a client, and fill writes every key once.
	open func(ctx context.Context, x row, w *generator) (caller, error)
	fill func(ctx context.Context, o options) error
	// beforeStop is called before the processes are stopped.
	beforeStop func()
}

// launch starts a server, or starts it again.
func (r *deployment) launch(p *process) error {
	started, err := p.launcher()
	if err != nil {
		return err
	}
	if p.Process = started; !slices.Contains(r.all, p) {
		r.all = append(r.all, p)
	}
	return nil
}

// halt stops a server that may be launched again.
func (r *deployment) halt(p *process) {
	p.stop()
	r.all = slices.DeleteFunc(r.all, func(other *process) bool { return other == p })
}

func (r *deployment) stop() {
	if r.beforeStop != nil {
		r.beforeStop()
	}
	for _, p := range r.all {
		p.stop()
	}
	if r.cluster != nil {
		_ = r.cluster.Close() // the results are valid all the same
	}
}

// connect opens a connection for the load.
func (r *deployment) connect(ctx context.Context) (*respConn, error) {
	if r.connector == nil {
		return dialResp(r.socket)
	}
	c, err := r.connector(ctx)
	if err != nil {
		return nil, err
	}
	return newRespConn(c), nil
}

func (r *deployment) dial(ctx context.Context, x row, w *generator) (caller, error) {
	if r.open != nil {
		return r.open(ctx, x, w)
	}
	c, err := r.connect(ctx)
	if err != nil {
		return nil, err
	}
	caller := &respCaller{respConn: c, get: x.get(), wait: r.wait && !x.get(), w: w}
	if x.typed() {
		return newTyped(caller, x)
	}
	return caller, nil
}

func (r *deployment) exitErrors() error {
	var errs []error
	for _, p := range r.all {
		errs = append(errs, p.alive())
	}
	return errors.Join(errs...)
}

// until waits until ok returns nil, a server exits, or the timeout elapses.
func (r *deployment) until(ctx context.Context, ok func(ctx context.Context) error) error {
	timeout := cmp.Or(r.timeout, startTimeout)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return harness.Until(ctx, timeout, func() error {
		if err := ok(ctx); err != nil {
			return cmp.Or(r.exitErrors(), err)
		}
		return nil
	})
}

var errNotReady = errors.New("not ready")

// poll is like [deployment.until] for a condition that gives no reason.
func poll(ctx context.Context, r *deployment, ok func(ctx context.Context) bool) error {
	return r.until(ctx, func(ctx context.Context) error {
		if ok(ctx) {
			return nil
		}
		return errNotReady
	})
}
