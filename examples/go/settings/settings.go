// Package settings reads the variables of the connection.env that replctl init writes for a user.
package settings

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"

	"repld/client"
)

// TLS returns the configuration for mutual TLS with nodes and Sentinels.
func TLS() (*tls.Config, error) {
	cert, err := tls.LoadX509KeyPair(os.Getenv("REDIS_TLS_CERT"), os.Getenv("REDIS_TLS_KEY"))
	if err != nil {
		return nil, fmt.Errorf("load REDIS_TLS_CERT and REDIS_TLS_KEY: %w", err)
	}
	ca, err := os.ReadFile(os.Getenv("REDIS_TLS_CA"))
	if err != nil {
		return nil, fmt.Errorf("load REDIS_TLS_CA: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(ca) {
		return nil, errors.New("REDIS_TLS_CA holds no certificate")
	}
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{cert}}, nil
}

// Sentinels returns the Sentinel addresses of all nodes.
func Sentinels() []string { return strings.Split(os.Getenv("REDIS_SENTINELS"), ",") }

// NewClient returns a repld client that connects via "socket" or "sentinel".
func NewClient(via string) (*client.Client, error) {
	o := client.Options{User: os.Getenv("REDIS_USERNAME"), Password: os.Getenv("REDIS_PASSWORD")}
	switch via {
	case "socket":
		o.Addrs = []string{os.Getenv("REDIS_SOCKET")}
	case "sentinel":
		config, err := TLS()
		if err != nil {
			return nil, err
		}
		o.Sentinels, o.Name = Sentinels(), os.Getenv("REDIS_MASTER_NAME")
		o.TLS, o.SentinelTLS = config, config
	default:
		return nil, errors.New("the first argument must be socket or sentinel")
	}
	return client.New(o)
}
