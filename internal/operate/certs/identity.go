package certs

import (
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"time"

	"repld/internal/base/platform"
)

// Files holds the paths of a node's certificate, its key and the CAs that it trusts.
type Files struct {
	CA, Cert, Key string // PEM files; CA may hold several certificates during a CA rotation
}

// Options configure an Identity.
type Options struct {
	Files
	Cluster, Node string
	// ExpiryWarning is how long before expiry Problem starts to warn. Default 30 days.
	ExpiryWarning time.Duration
	// PollInterval is how often the files are checked for changes. Default 10 s.
	PollInterval time.Duration
	// OnReload, if set, is called after each manual or automatic reload. err is nil if the new
	// files are in use.
	OnReload func(err error)
	Logger   *slog.Logger // default: discards
}

// EnsureDefaults fills in the fields that are zero.
func (o *Options) EnsureDefaults() {
	if o.ExpiryWarning == 0 {
		o.ExpiryWarning = 30 * 24 * time.Hour
	}
	if o.PollInterval == 0 {
		o.PollInterval = 10 * time.Second
	}
	if o.OnReload == nil {
		o.OnReload = func(error) {}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Identity holds this node's current certificate and trusted CAs.
type Identity struct {
	o Options

	mu struct {
		sync.Mutex
		now   loadedCerts
		tried fileVersions // file versions at the last load attempt
		err   error        // why the current files could not be loaded
	}
}

// loadedCerts is the immutable result of reading the files once.
type loadedCerts struct {
	cert  tls.Certificate
	leaf  *x509.Certificate
	roots *x509.CertPool
	cas   []*x509.Certificate
}

// Load reads the files. It fails if they do not match each other or this node. An expired
// certificate is not an error, because it can be renewed while the node runs; peers reject it, and
// Problem reports it.
func Load(o Options) (*Identity, error) {
	o.EnsureDefaults()
	i := &Identity{o: o}
	i.mu.tried = statFiles(o.Files)
	m, err := loadIdentityFiles(o)
	if err != nil {
		return nil, err
	}
	i.mu.now = m
	return i, nil
}

func loadIdentityFiles(o Options) (m loadedCerts, err error) {
	m.cas, err = ReadCerts(o.CA)
	if err != nil {
		return m, err
	}
	m.roots = x509.NewCertPool()
	for _, c := range m.cas {
		m.roots.AddCert(c)
	}
	chain, err := ReadCerts(o.Cert)
	if err != nil {
		return m, err
	}
	key, err := readKey(o.Key)
	if err != nil {
		return m, err
	}
	m.leaf = chain[0]
	m.cert = tls.Certificate{PrivateKey: key, Leaf: m.leaf}
	for _, c := range chain {
		m.cert.Certificate = append(m.cert.Certificate, c.Raw)
	}
	if err := checkKeyPair(key, m.leaf); err != nil {
		return m, fmt.Errorf("key %s and certificate %s: %w", o.Key, o.Cert, err)
	}
	if err := checkName(m.leaf, o.Cluster, o.Node); err != nil {
		return m, fmt.Errorf("%s: %w", o.Cert, err)
	}
	// Verify at a time within the validity period. Expiry is reported separately.
	at := time.Now()
	if at.After(m.leaf.NotAfter) {
		at = m.leaf.NotAfter
	}
	if at.Before(m.leaf.NotBefore) {
		at = m.leaf.NotBefore
	}
	if err := verifyChain(m.roots, chain, at); err != nil {
		return m, fmt.Errorf("%s is not signed by the CA in %s: %w", o.Cert, o.CA, err)
	}
	return m, nil
}

// checkKeyPair returns an error unless key matches the certificate.
func checkKeyPair(key crypto.Signer, c *x509.Certificate) error {
	if p, ok := key.Public().(interface{ Equal(x crypto.PublicKey) bool }); !ok || !p.Equal(c.PublicKey) {
		return errors.New("the key does not match the certificate")
	}
	return nil
}

// verifyChain checks that chain leads to a root at the given time, for both client and server
// authentication.
func verifyChain(roots *x509.CertPool, chain []*x509.Certificate, now time.Time) error {
	intermediates := x509.NewCertPool()
	for _, c := range chain[1:] {
		intermediates.AddCert(c)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth} {
		if _, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{usage}}); err != nil {
			return err
		}
	}
	return nil
}

func (i *Identity) current() loadedCerts {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.mu.now
}

// Reload rereads the files for use by new connections. If they are invalid, the previous
// certificates remain in use.
func (i *Identity) Reload() error {
	at := statFiles(i.o.Files) // stat first, so that a concurrent change triggers another reload
	m, err := loadIdentityFiles(i.o)
	i.mu.Lock()
	i.mu.tried, i.mu.err = at, err
	if err == nil {
		i.mu.now = m
	}
	i.mu.Unlock()
	i.o.OnReload(err)
	if err != nil {
		i.o.Logger.Error("certificates not reloaded; the previous ones remain in use", "error", err)
		return err
	}
	i.o.Logger.Info("certificates reloaded", "not_after", m.leaf.NotAfter.UTC())
	return nil
}

// Run reloads the files when they change, until ctx ends.
func (i *Identity) Run(ctx context.Context) error {
	t := time.NewTicker(i.o.PollInterval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			i.reloadIfChanged()
		case <-ctx.Done():
			return nil
		}
	}
}

// reloadIfChanged reloads if a file has changed since the last attempt.
func (i *Identity) reloadIfChanged() {
	i.mu.Lock()
	same := i.mu.tried == statFiles(i.o.Files)
	i.mu.Unlock()
	if !same {
		_ = i.Reload() // Reload logs the error
	}
}

// NotAfter returns the expiry of this node's certificate or of its longest-lived CA, whichever is
// earlier.
func (i *Identity) NotAfter() time.Time {
	m := i.current()
	var ca time.Time
	for _, c := range m.cas {
		if c.NotAfter.After(ca) {
			ca = c.NotAfter
		}
	}
	if ca.Before(m.leaf.NotAfter) {
		return ca
	}
	return m.leaf.NotAfter
}

// Problem describes a certificate problem that needs the operator's attention, or returns "".
func (i *Identity) Problem(now time.Time) string {
	end := i.NotAfter()
	at := end.UTC().Format(time.RFC3339)
	i.mu.Lock()
	err := i.mu.err
	i.mu.Unlock()
	switch {
	case !now.Before(end):
		return fmt.Sprintf("the certificate of this node expired at %s, so other nodes reject new connections; renew it", at)
	case end.Sub(now) < i.o.ExpiryWarning:
		return fmt.Sprintf("the certificate of this node expires at %s, in %.1f days: renew it", at, end.Sub(now).Hours()/24)
	case err != nil:
		return fmt.Sprintf("the changed certificate files are invalid, so the previous ones remain in use: %v", err)
	}
	return ""
}

// fileVersions detects changes to the files. It includes the inode because two files of the same
// size may be written within one tick of the file system's clock.
type fileVersions [3]struct {
	mod  int64
	size int64
	ino  uint64
	gone bool
}

func statFiles(f Files) (s fileVersions) {
	for i, path := range []string{f.CA, f.Cert, f.Key} {
		info, err := os.Stat(path)
		if err != nil {
			s[i].gone = errors.Is(err, fs.ErrNotExist)
			continue
		}
		s[i].mod, s[i].size = info.ModTime().UnixNano(), info.Size()
		if st, ok := platform.FileOf(info); ok {
			s[i].ino = st.Inode
		}
	}
	return s
}
