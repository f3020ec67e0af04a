package client

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// FromFolder builds Options from the folder that replctl init, or replctl user add --dir, has
// written for a user. They have its login, its certificates and the TCP addresses of the nodes.
func FromFolder(dir string) (Options, error) {
	text, err := os.ReadFile(filepath.Join(dir, "connection.env"))
	if err != nil {
		return Options{}, fmt.Errorf("client: %w", err)
	}
	env := map[string]string{}
	for line := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(strings.TrimRight(line, "\r\n"), "=")
		env[key] = value
	}
	list := func(key string) []string { return strings.Fields(strings.ReplaceAll(env[key], ",", " ")) }
	path := func(key string) string { return filepath.Join(dir, env[key]) }
	ca, err := os.ReadFile(path("REDIS_TLS_CA"))
	if err != nil {
		return Options{}, fmt.Errorf("client: %w", err)
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool()}
	if !config.RootCAs.AppendCertsFromPEM(ca) {
		return Options{}, fmt.Errorf("client: %s holds no certificate", path("REDIS_TLS_CA"))
	}
	if env["REDIS_TLS_CERT"] != "" {
		own, err := tls.LoadX509KeyPair(path("REDIS_TLS_CERT"), path("REDIS_TLS_KEY"))
		if err != nil {
			return Options{}, fmt.Errorf("client: %w", err)
		}
		config.Certificates = []tls.Certificate{own}
	}
	return Options{
		Addrs: list("REDIS_NODES"), Sentinels: list("REDIS_SENTINELS"), Name: env["REDIS_MASTER_NAME"],
		User: env["REDIS_USERNAME"], Password: env["REDIS_PASSWORD"],
		TLS: config, SentinelTLS: config,
	}, nil
}
