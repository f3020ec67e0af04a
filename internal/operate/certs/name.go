package certs

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// ErrWrongNode means that a certificate does not name the expected node.
var ErrWrongNode = errors.New("certificate belongs to another node")

// scheme of the URI that pins a node's name.
const scheme = "repld"

// nodeURI is repld://CLUSTER/node/NAME.
func nodeURI(cluster, node string) *url.URL {
	return &url.URL{Scheme: scheme, Host: cluster, Path: "/node/" + node}
}

// Names returns the identities in a certificate: its repld URIs as CLUSTER/NAME, and its DNS names.
func Names(c *x509.Certificate) []string {
	var all []string
	for _, u := range c.URIs {
		if u.Scheme == scheme {
			all = append(all, u.Host+"/"+strings.TrimPrefix(u.Path, "/node/"))
		}
	}
	return append(all, c.DNSNames...)
}

// checkName returns an error unless c is valid for the given node of the cluster. If c has repld
// URIs, its DNS names are ignored, so that it is not accepted for a node of the same name in
// another cluster.
func checkName(c *x509.Certificate, cluster, node string) error {
	pinned := false
	for _, u := range c.URIs {
		if u.Scheme != scheme {
			continue
		}
		pinned = true
		if u.String() == nodeURI(cluster, node).String() {
			return nil
		}
	}
	if !pinned && slices.Contains(c.DNSNames, node) {
		return nil
	}
	return fmt.Errorf("%w: it names %s, wanted %s/%s", ErrWrongNode, strings.Join(Names(c), ", "), cluster, node)
}
