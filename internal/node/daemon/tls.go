package daemon

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"repld/internal/base/certfiles"
	"repld/internal/operate/certs"
	"repld/internal/operate/config"
)

// loadTLSIdentity reads the certificates of the connections between nodes.
func loadTLSIdentity(c *config.Config, logger *slog.Logger) (*certs.Identity, error) {
	id, err := certs.Load(certs.Options{
		Files: certs.Files{CA: c.TLS.CA, Cert: c.TLS.Cert, Key: c.TLS.Key}, Cluster: c.Cluster, Node: c.Node, Logger: logger,
	})
	if err != nil {
		return nil, fmt.Errorf("tls: %w", err)
	}
	return id, nil
}

// openCertificates returns nil if the section of the configuration names no files.
func openCertificates(section string, o certfiles.Options) (*certfiles.Loader, error) {
	if o.Files == (certs.Files{}) {
		return nil, nil
	}
	l, err := certfiles.Open(o)
	if err != nil {
		return nil, fmt.Errorf("%s tls: %w", section, err)
	}
	return l, nil
}

func openClientCertificates(c *config.Config, logger *slog.Logger) (*certfiles.Loader, error) {
	if c.Role == config.RoleWitness || c.Client.TLSCert == "" {
		return nil, nil
	}
	files := certs.Files{CA: c.Client.TLSCA, Cert: c.Client.TLSCert, Key: c.Client.TLSKey}
	files.Issuers = c.Client.TLSIssuers
	o := certfiles.Options{Files: files, Logger: logger}
	if c.Sentinel.Listen != "" || c.Slots != "" { // otherwise clients choose the address
		o.Announced, _, _ = net.SplitHostPort(c.ClientAddr())
	}
	return openCertificates("client", o)
}

func openSentinelCertificates(c *config.Config, logger *slog.Logger) (*certfiles.Loader, error) {
	if c.Sentinel.TLSCert == "" {
		return nil, nil
	}
	files := certs.Files{CA: c.Sentinel.TLSCA, Cert: c.Sentinel.TLSCert, Key: c.Sentinel.TLSKey}
	o := certfiles.Options{Files: files, Logger: logger}
	o.Announced, _, _ = net.SplitHostPort(c.SentinelAddr())
	return openCertificates("sentinel", o)
}

func openEtcdCertificates(c *config.Config, logger *slog.Logger) (*certfiles.Loader, error) {
	if c.Token.Store != config.StoreEtcd {
		return nil, nil
	}
	files := certs.Files{CA: c.Token.Etcd.CA, Cert: c.Token.Etcd.Cert, Key: c.Token.Etcd.Key}
	return openCertificates("etcd", certfiles.Options{Files: files, Lenient: true, Logger: logger})
}

// inUse returns the loaders that are not nil.
func inUse(all ...*certfiles.Loader) []*certfiles.Loader {
	return slices.DeleteFunc(all, func(l *certfiles.Loader) bool { return l == nil })
}

// openListenerCertificates reads the certificates of the ports through which clients reach d.
func (d *daemon) openListenerCertificates() (err error) {
	c := d.config
	if d.siblings != nil {
		d.sentinelTLS = d.siblings.parent.sentinelTLS
	} else if c.Sentinel.Listen != "" {
		d.sentinelTLS, err = openSentinelCertificates(c, d.logger)
	}
	if err == nil && len(c.Groups) == 0 && (c.Client.TCP != "" || c.Client.ForwardListen != "") {
		d.clientTLS, err = openClientCertificates(c, d.logger)
	}
	return err
}

// withTLS wraps l in TLS, unless certificates is nil.
func (d *daemon) withTLS(l net.Listener, certificates *certfiles.Loader) net.Listener {
	if certificates == nil {
		return l
	}
	return certs.NewServer(l, certs.ServerOptions{
		Certificates: certificates,
		Logger:       d.logger,
		Handshakes:   d.process.handshakes,
		LogLimiter:   d.logLimiter(),
	})
}

// checkConfiguredFiles validates the files, users and groups that the configuration names, as a
// start would.
func checkConfiguredFiles(c *config.Config) (warning string, err error) {
	_, err = loadACL(c)
	errs := []error{err}
	cl := c.Client
	if c.Role == config.RoleWitness {
		cl = config.Client{} // a witness serves no clients
	}
	for _, x := range []struct {
		section       string
		users, groups []string
	}{
		{"client", cl.Users, cl.Groups},
		{"admin", c.Admin.Users, c.Admin.Groups},
	} {
		if _, err := resolveAllowlist(x.users, x.groups); err != nil {
			errs = append(errs, fmt.Errorf("%s socket: %w", x.section, err))
		}
	}
	clients, clientErr := openClientCertificates(c, nil)
	sentinel, sentinelErr := openSentinelCertificates(c, nil)
	etcd, etcdErr := openEtcdCertificates(c, nil)
	errs = append(errs, clientErr, sentinelErr, etcdErr)
	loaders := inUse(clients, sentinel, etcd)
	if c.Token.Path != "" { // never created by a node, since it may be unmounted storage
		if _, err := os.ReadDir(c.Token.Path); err != nil {
			errs = append(errs, fmt.Errorf("token store: %w", err))
		}
	}
	if c.TLS.Enabled() {
		id, err := loadTLSIdentity(c, slog.New(slog.DiscardHandler))
		if err == nil {
			loaders = append(loaders, id.Loader)
		}
		errs = append(errs, err)
	}
	var problems []string
	for _, l := range loaders {
		problems = append(problems, l.Problems(time.Now())...)
	}
	slices.Sort(problems)
	return strings.Join(slices.Compact(problems), "; "), errors.Join(errs...)
}
