package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"time"
)

// Conn is a connection whose peer has presented a certificate from the CA.
type Conn struct {
	*tls.Conn
	cluster string
}

// Close closes the connection immediately. tls.Conn.Close would first send close_notify, which can
// block for up to 5 s if the peer is stalled. Nodes do not need that protection from truncation,
// because streams resume by LSN.
func (c *Conn) Close() error { return c.Conn.NetConn().Close() }

// Verify returns an error unless the peer's certificate is valid for node.
func (c *Conn) Verify(node string) error {
	certs := c.ConnectionState().PeerCertificates
	if len(certs) == 0 {
		return errors.New("the peer presented no certificate")
	}
	return checkName(certs[0], c.cluster, node)
}

// Verify calls Conn.Verify on a connection returned by WrapServer or WrapClient. It fails for any
// other connection.
func Verify(c net.Conn, node string) error {
	wrapped, ok := c.(*Conn)
	if !ok {
		return errors.New("connection without TLS")
	}
	return wrapped.Verify(node)
}

// WrapServer runs the server side of the handshake. The peer's name is not known yet, so the caller
// must Verify the name that the peer claims later.
func (i *Identity) WrapServer(ctx context.Context, c net.Conn) (net.Conn, error) {
	return i.handshake(ctx, tls.Server(c, i.config()))
}

// WrapClient runs the client side of the handshake and checks that the server is peer. If peer is
// "", the caller must call Verify.
func (i *Identity) WrapClient(ctx context.Context, c net.Conn, peer string) (net.Conn, error) {
	cfg := i.config()
	cfg.ServerName = peer
	inner := cfg.VerifyConnection
	cfg.VerifyConnection = func(s tls.ConnectionState) error {
		if err := inner(s); err != nil || peer == "" {
			return err
		}
		return checkName(s.PeerCertificates[0], i.o.Cluster, peer)
	}
	return i.handshake(ctx, tls.Client(c, cfg))
}

func (i *Identity) handshake(ctx context.Context, c *tls.Conn) (net.Conn, error) {
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("tls: %w", err)
	}
	return &Conn{Conn: c, cluster: i.o.Cluster}, nil
}

// config returns the TLS configuration common to both ends. The standard verification is replaced,
// not skipped: Go checks the dialed host name, whereas repld checks the node name.
func (i *Identity) config() *tls.Config {
	m := i.Current()
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           m.Own,
		ClientAuth:             tls.RequireAnyClientCert,
		InsecureSkipVerify:     true,
		SessionTicketsDisabled: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			if len(s.PeerCertificates) == 0 {
				return errors.New("the peer presented no certificate")
			}
			if err := verifyChain(m.Roots, s.PeerCertificates, time.Now()); err != nil {
				return wrapVerifyError(err, s.PeerCertificates[0])
			}
			return nil
		},
	}
}

// wrapVerifyError adds the names and serial number of the rejected certificate, so that it can be
// identified from the logs.
func wrapVerifyError(err error, c *x509.Certificate) error {
	return fmt.Errorf("certificate of %v (serial %x) is refused: %w", Names(c), c.SerialNumber, err)
}
