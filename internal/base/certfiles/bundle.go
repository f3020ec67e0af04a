package certfiles

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"time"
)

// Files holds the paths of PEM files. CA, or both Cert and Key, may be empty.
type Files struct {
	CA        string // verifies the other side; it has several certificates while a CA is replaced
	Cert, Key string
	// Issuers, if set, has the CAs that complete the chain of a Cert with only one certificate.
	Issuers string
}

// Options say what to load.
type Options struct {
	Files
	// Lenient is for files that other programs share, such as those of etcd. It accepts a key that
	// others can read, and skips the CAs that Go cannot parse.
	Lenient bool
	// Announced, if set, is the host to which the node sends the clients of a listener.
	Announced string
	// Check, if not nil, can refuse files that are valid in themselves.
	Check  func(*Bundle) error
	Logger *slog.Logger // default: discards
}

// Bundle is the immutable result of reading the files once.
type Bundle struct {
	Own   []tls.Certificate   // empty without Files.Cert
	Chain []*x509.Certificate // from Files.Cert and Files.Issuers
	Roots *x509.CertPool      // nil without Files.CA

	cas      []*x509.Certificate
	expiring *x509.Certificate // the first whose expiry prevents connections; nil without files
}

// Read reads the files. An expired certificate is no error, because it can be renewed later.
func Read(o Options) (b *Bundle, err error) {
	b = new(Bundle)
	if o.CA != "" {
		if b.cas, err = readCerts(o.CA, strictness(o.Lenient)); err != nil {
			return nil, err
		}
		b.Roots = x509.NewCertPool()
		for _, c := range b.cas {
			b.Roots.AddCert(c)
		}
		b.expiring = slices.MaxFunc(b.cas, byExpiry)
	}
	if o.Cert != "" {
		if err := b.readOwn(o); err != nil {
			return nil, err
		}
	}
	if o.Check != nil {
		if err := o.Check(b); err != nil {
			return nil, err
		}
	}
	return b, nil
}

func (b *Bundle) readOwn(o Options) (err error) {
	if b.Chain, err = ReadCerts(o.Cert); err != nil {
		return err
	}
	if len(b.Chain) == 1 && o.Issuers != "" {
		issuers, err := readCerts(o.Issuers, lenient)
		if err != nil {
			return err
		}
		b.Chain = chainOf(b.Chain[0], issuers)
	}
	key, err := readKey(o.Key, strictness(o.Lenient))
	if err != nil {
		return err
	}
	leaf := b.Chain[0]
	if err := CheckKeyPair(key, leaf); err != nil {
		return fmt.Errorf("key %s and certificate %s: %w", o.Key, o.Cert, err)
	}
	own := tls.Certificate{PrivateKey: key, Leaf: leaf}
	for _, c := range b.Chain {
		own.Certificate = append(own.Certificate, c.Raw)
	}
	b.Own = []tls.Certificate{own}
	first := b.firstToExpire(leaf, slices.Concat(b.Chain[1:], b.cas))
	if b.expiring == nil || byExpiry(first, b.expiring) < 0 {
		b.expiring = first
	}
	return nil
}

// chainOf returns c and its intermediate CAs. It prefers those that expire last.
func chainOf(c *x509.Certificate, issuers []*x509.Certificate) (chain []*x509.Certificate) {
	for {
		chain = append(chain, c)
		next := slices.DeleteFunc(slices.Clone(issuers), func(issuer *x509.Certificate) bool {
			return !isSignedBy(c, issuer) || isSignedBy(issuer, issuer) ||
				slices.Contains(chain, issuer)
		})
		if len(next) == 0 {
			return chain
		}
		c = slices.MaxFunc(next, byExpiry)
	}
}

func isSignedBy(c, issuer *x509.Certificate) bool {
	return bytes.Equal(c.RawIssuer, issuer.RawSubject) && c.CheckSignatureFrom(issuer) == nil
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// firstToExpire follows the signatures from c through candidates, and returns the certificate that
// expires first in the chain that lasts longest. x509.Certificate.Verify would need a root, which a
// listener may lack, and finds no chain once a certificate has expired.
func (b *Bundle) firstToExpire(c *x509.Certificate, candidates []*x509.Certificate) *x509.Certificate {
	if slices.ContainsFunc(b.cas, c.Equal) {
		return c
	}
	signed := func(issuer *x509.Certificate) bool { return isSignedBy(c, issuer) }
	rest := slices.DeleteFunc(slices.Clone(candidates), signed)
	var ends []*x509.Certificate
	for _, issuer := range candidates {
		if signed(issuer) {
			ends = append(ends, b.firstToExpire(issuer, rest))
		}
	}
	if len(ends) == 0 {
		return c
	}
	return slices.MinFunc([]*x509.Certificate{slices.MaxFunc(ends, byExpiry), c}, byExpiry)
}

// NotAfter returns when the certificate's chain or the last CA expires, whichever is earlier. It is
// zero without files.
func (b *Bundle) NotAfter() time.Time {
	if b.expiring == nil {
		return time.Time{}
	}
	return b.expiring.NotAfter
}

// ClientConfig returns the configuration of a client. Without Files.CA, it trusts the system's CAs.
func (b *Bundle) ClientConfig() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: b.Roots, Certificates: b.Own}
}

func (b *Bundle) equal(other *Bundle) bool {
	same := (*x509.Certificate).Equal
	return slices.EqualFunc(b.Chain, other.Chain, same) && slices.EqualFunc(b.cas, other.cas, same)
}
