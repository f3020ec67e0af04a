package certs

import (
	"crypto/x509"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
)

// CopyCA makes the CA in the directory from also that of the cluster r.Cluster, in r.Dir. It
// refuses to replace files.
//
// The copy has the key and subject of the original, so a peer trusting one accepts the certificates
// of both. Its URI names the new cluster, and so do the node certificates that it issues. The nodes
// of the two clusters therefore refuse each other.
func CopyCA(from string, r Request) error {
	r.setDefaults(CALifetime)
	if err := checkClusterName(r.Cluster); err != nil {
		return err
	}
	bundle, key, err := readCA(from)
	if err != nil {
		return err
	}
	t, err := template(r)
	if err != nil {
		return err
	}
	renamed := *bundle[0]
	renamed.SerialNumber, renamed.URIs = t.SerialNumber, renameURIs(bundle[0].URIs, r.Cluster)
	der, err := x509.CreateCertificate(r.Rand, &renamed, &renamed, key.Public(), key)
	if err != nil {
		return fmt.Errorf("sign certificate: %w", err)
	}
	if err := makeDir(r.Dir); err != nil {
		return err
	}
	ders := [][]byte{der}
	for _, other := range bundle[1:] { // during a rotation
		ders = append(ders, other.Raw)
	}
	return writeKeyAndCert(filepath.Join(r.Dir, CAKey), key, filepath.Join(r.Dir, CACert), ders...)
}

// renameURIs returns uris with another cluster's name in those that have one.
func renameURIs(uris []*url.URL, cluster string) []*url.URL {
	uris = slices.Clone(uris)
	for i, u := range uris {
		if u.Scheme == scheme {
			uris[i] = &url.URL{Scheme: scheme, Host: cluster, Path: u.Path}
		}
	}
	return uris
}
