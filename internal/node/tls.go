package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"repld/internal/base/certfiles"
	"repld/internal/group"
	"repld/internal/group/alarms"
	"repld/internal/operate/certs"
	"repld/internal/operate/events"
	"repld/internal/reshard/link"
	"repld/replicate"
)

const (
	alarmCertificate         = "certificate"
	certificateCheckInterval = 10 * time.Second // how often expiry is checked
)

// certificateMonitor watches the certificates of all listeners and clients of a node.
type certificateMonitor struct {
	loaders        []*certfiles.Loader
	credentials    func() []string // directories of a reshard; nil on a witness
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

// tasks returns the task that watches the certificates, or none if there can be none.
func (c *certificateMonitor) tasks() []group.Task {
	if len(c.loaders) == 0 && c.credentials == nil {
		return nil
	}
	return []group.Task{{Name: "certificates", Run: c.run}}
}

// run reloads changed certificate files and raises an alarm as they near expiry.
func (c *certificateMonitor) run(ctx context.Context) error {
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
	var problems []string
	for _, l := range c.loaders {
		problems = append(problems, l.Problems(now)...)
	}
	if c.credentials != nil {
		for _, dir := range c.credentials() {
			problems = append(problems, link.CertificateProblems(dir, now)...)
		}
	}
	end := earliestExpiry(c.loaders)
	if !end.IsZero() && c.reportedExpiry.Swap(end.UnixNano()) != end.UnixNano() {
		c.events.Record(events.Security, "certificate loaded", slog.Time("not_after", end))
	}
	if len(problems) == 0 {
		c.alarms.Clear(alarmCertificate)
		return
	}
	slices.Sort(problems) // listeners may share a file
	c.alarms.Raise(alarmCertificate, strings.Join(slices.Compact(problems), "; "))
}

// ReloadCertificates reloads all certificates. If some are invalid, their old ones stay in use.
func (m *member) ReloadCertificates() (err error) {
	c := &m.certificate
	for _, l := range c.loaders {
		err = errors.Join(err, l.Reload())
	}
	if err != nil {
		err = fmt.Errorf("reload certificates: %w", err)
		c.events.Record(events.Security, "certificates not reloaded", slog.Any("error", err))
	}
	c.check(time.Now())
	return err
}

func (o *Options) allCertificates() []*certfiles.Loader {
	if o.TLS == nil {
		return o.Certificates
	}
	return append([]*certfiles.Loader{o.TLS.Loader}, o.Certificates...)
}

// certificateExpiry returns when the first certificate expires, or the zero time if there is none.
func (o *Options) certificateExpiry() time.Time { return earliestExpiry(o.allCertificates()) }

func earliestExpiry(loaders []*certfiles.Loader) (first time.Time) {
	for _, l := range loaders {
		if end := l.NotAfter(); first.IsZero() || end.Before(first) {
			first = end
		}
	}
	return first
}
