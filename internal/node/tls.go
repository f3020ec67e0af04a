package node

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"repld/internal/group"
	"repld/internal/group/alarms"
	"repld/internal/operate/certs"
	"repld/internal/operate/events"
	"repld/replicate"
)

const (
	alarmCertificate         = "certificate"
	certificateCheckInterval = 10 * time.Second // how often expiry is checked
)

// certificateMonitor watches the certificate that a node presents to its peers. id is nil without
// TLS.
type certificateMonitor struct {
	id             *certs.Identity
	events         *events.Log
	alarms         *alarms.Registry
	reportedExpiry atomic.Int64 // expiry last written to the event journal, in Unix nanoseconds
}

// configureMeshTLS records refused peer connections, and enables TLS if id is set.
func configureMeshTLS(o *replicate.MeshOptions, id *certs.Identity, journal *events.Log) {
	o.OnRefused = func(peer, addr string, err error) {
		journal.Record(events.Refused, "connection between nodes refused", slog.String("peer", peer), slog.String("addr", addr), slog.Any("reason", err))
	}
	if id != nil {
		o.WrapServer, o.WrapClient, o.Authenticate = id.WrapServer, id.WrapClient, certs.Verify
	}
}

// tasks returns the task that watches the certificate, or none without TLS.
func (c *certificateMonitor) tasks() []group.Task {
	if c.id == nil {
		return nil
	}
	return []group.Task{{Name: "certificates", Run: c.run}}
}

// run reloads changed certificate files and raises an alarm as they near expiry.
func (c *certificateMonitor) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = c.id.Run(ctx) // always returns nil
	}()
	defer func() {
		cancel()
		<-done
	}()
	t := time.NewTicker(certificateCheckInterval)
	defer t.Stop()
	for {
		c.check(time.Now())
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
	}
}

func (c *certificateMonitor) check(now time.Time) {
	if end := c.id.NotAfter(); c.reportedExpiry.Swap(end.UnixNano()) != end.UnixNano() {
		c.events.Record(events.Security, "certificate loaded", slog.Time("not_after", end))
	}
	if text := c.id.Problem(now); text != "" {
		c.alarms.Raise(alarmCertificate, text)
		return
	}
	c.alarms.Clear(alarmCertificate)
}

// reload reloads the certificate files. If they are invalid, the old ones stay in use.
func (c *certificateMonitor) reload() error {
	if c.id == nil {
		return nil
	}
	err := c.id.Reload()
	if err != nil {
		err = fmt.Errorf("reload certificates: %w", err)
		c.events.Record(events.Security, "certificates not reloaded", slog.Any("error", err))
	}
	c.check(time.Now())
	return err
}

// ReloadCertificates reloads the peer certificates. If they are invalid, the old ones stay in use.
func (m *member) ReloadCertificates() error { return m.certificate.reload() }

// certificateExpiry returns when the node's certificate expires, or the zero time if it has none.
func (o *Options) certificateExpiry() time.Time {
	if o.TLS == nil {
		return time.Time{}
	}
	return o.TLS.NotAfter()
}
