package daemon

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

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

// checkConfiguredFiles validates the files, users and groups that the configuration names, as a
// start would.
func checkConfiguredFiles(c *config.Config) (warning string, err error) {
	_, err = loadACL(c)
	errs := []error{err}
	cl, s := c.Client, c.Sentinel
	if c.Role == config.RoleWitness {
		cl = config.Client{} // a witness serves no clients
	}
	for _, x := range []struct {
		section       string
		users, groups []string
		tls           certs.ServerOptions
	}{
		{"client", cl.Users, cl.Groups, certs.ServerOptions{Cert: cl.TLSCert, Key: cl.TLSKey, ClientCA: cl.TLSCA}},
		{"admin", c.Admin.Users, c.Admin.Groups, certs.ServerOptions{}},
		{"sentinel", nil, nil, certs.ServerOptions{Cert: s.TLSCert, Key: s.TLSKey, ClientCA: s.TLSCA}},
	} {
		if _, err := resolveAllowlist(x.users, x.groups); err != nil {
			errs = append(errs, fmt.Errorf("%s socket: %w", x.section, err))
		}
		if x.tls.Cert == "" {
			continue
		}
		if err := x.tls.Check(); err != nil {
			errs = append(errs, fmt.Errorf("%s tls: %w", x.section, err))
		}
	}
	if c.Token.Path != "" { // never created by a node, since it may be unmounted storage
		if _, err := os.ReadDir(c.Token.Path); err != nil {
			errs = append(errs, fmt.Errorf("token store: %w", err))
		}
	}
	if c.TLS.Enabled() {
		id, err := loadTLSIdentity(c, slog.New(slog.DiscardHandler))
		if err == nil {
			warning = id.Problem(time.Now())
		}
		errs = append(errs, err)
	}
	return warning, errors.Join(errs...)
}
