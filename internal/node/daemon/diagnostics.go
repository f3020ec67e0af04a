package daemon

import (
	"context"

	"repld/internal/archive"
	"repld/internal/base/connlimit"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/operate/doctor/host"
)

// collectDiagnostics returns this process's settings and host checks for replctl doctor.
func collectDiagnostics(ctx context.Context, c *config.Config) admin.Checkup {
	o := host.Options{Cluster: c.Cluster, Node: c.Node, Data: c.Data}
	for _, x := range [][2]string{
		{"tls.cert", c.TLS.Cert},
		{"tls.ca", c.TLS.CA},
		{"client.tls_cert", c.Client.TLSCert},
		{"client.tls_ca", c.Client.TLSCA},
		{"sentinel.tls_cert", c.Sentinel.TLSCert},
		{"token.etcd.cert", c.Token.Etcd.Cert},
	} {
		o.Certificates = append(o.Certificates, host.File{Key: x[0], Path: x[1]})
	}
	var unchecked []string
	if c.Role != config.RoleWitness {
		_, o.Reserved = connlimit.SplitFDLimit()
		o.Clients = c.Client.MaxClients
		for _, p := range c.Programs() {
			o.Programs = append(o.Programs, host.File{Key: p.Key, Path: p.Path})
		}
		if url := c.Archive.URL; url != "" {
			expiry, inPolicy := archive.CredentialsExpiry(url)
			if inPolicy {
				unchecked = append(unchecked, "nothing warns before the SAS of archive.url expires, "+
					"because only its stored policy has the date: az storage container policy list")
			}
			o.Archives = append(o.Archives, host.Archive{
				Key:             "archive.url",
				URL:             url,
				SecretVariables: archive.SecretVariables(url),
				SecretExpiry:    expiry,
				CheckWrite:      func(ctx context.Context) error { return archive.CheckWritable(ctx, url, c.Node) },
			})
		}
	}
	found := host.Check(ctx, o)
	found.Unchecked = append(found.Unchecked, unchecked...)
	found.Settings = c.ClusterWideSettings()
	for _, p := range c.Peers {
		if p.Name == c.Node {
			found.Addrs = append([]string{p.Addr}, p.More...)
		}
	}
	return found
}

func (d *daemon) diagnose(ctx context.Context) admin.Checkup {
	d.files.refresh(ctx) // doctor asks for the status next
	found := collectDiagnostics(ctx, d.effectiveConfig.Load())
	for _, l := range inUse(d.clientTLS, d.sentinelTLS) {
		if problem := l.HostProblem(); problem != "" && !l.ExpectsHost() { // otherwise an alarm
			found.Unchecked = append(found.Unchecked, problem)
		}
	}
	if d.data != nil {
		d.data.DiagnoseUsers(&found)
	}
	return found
}
