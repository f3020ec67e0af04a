package certs

import (
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"repld/internal/base/certfiles"
)

// Files holds the paths of a certificate, its key and the CAs that verify the other side.
type Files = certfiles.Files

// Options configure an Identity.
type Options struct {
	Files
	Cluster, Node string
	Logger        *slog.Logger // default: discards
}

// Identity holds this node's current certificate and trusted CAs.
type Identity struct {
	*certfiles.Loader
	o Options
}

// Load reads the files. It fails if they do not match each other or this node. An expired
// certificate is not an error, because it can be renewed while the node runs; peers reject it, and
// [certfiles.Loader.Problems] reports it.
func Load(o Options) (*Identity, error) {
	if o.CA == "" || o.Cert == "" {
		return nil, errors.New("a node needs both a certificate and a CA")
	}
	l, err := certfiles.Open(certfiles.Options{Files: o.Files, Check: o.check, Logger: o.Logger})
	if err != nil {
		return nil, err
	}
	return &Identity{Loader: l, o: o}, nil
}

func (o Options) check(b *certfiles.Bundle) error {
	leaf := b.Chain[0]
	if err := checkName(leaf, o.Cluster, o.Node); err != nil {
		return fmt.Errorf("%s: %w", o.Cert, err)
	}
	// Verify at a time within the validity period. Expiry is reported separately.
	at := time.Now()
	if at.After(b.NotAfter()) {
		at = b.NotAfter()
	}
	if at.Before(leaf.NotBefore) {
		at = leaf.NotBefore
	}
	if err := verifyChain(b.Roots, b.Chain, at); err != nil {
		return fmt.Errorf("%s is not signed by the CA in %s: %w", o.Cert, o.CA, err)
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
