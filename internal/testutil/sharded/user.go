package sharded

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// User holds the credentials of a user that replctl init created.
type User struct {
	Name, Password string
	CA, Cert, Key  string // paths
	TLS            *tls.Config
}

// User returns the user app, or the read-only user report.
func (c *Cluster) User(name string) User {
	c.t.Helper()
	file := func(base string) string { return c.initFile("users", name, base) }
	u := User{Name: name, CA: file("ca.crt"), Cert: file(name + ".crt"), Key: file(name + ".key")}
	u.Password = strings.TrimSpace(c.readFile(file("password")))
	own, err := tls.LoadX509KeyPair(u.Cert, u.Key)
	c.must(err)
	u.TLS = &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{own}}
	u.TLS.RootCAs.AppendCertsFromPEM([]byte(c.readFile(u.CA)))
	return u
}

// Client returns a go-redis client with the settings that the manual recommends.
func (c *Cluster) Client(user string) *redis.ClusterClient {
	c.t.Helper()
	u := c.User(user)
	client := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: c.Groups[0].Seeds(), Username: u.Name, Password: u.Password, TLSConfig: u.TLS,
		ClusterStateReloadInterval: time.Second, DialerRetries: 1, ReadTimeout: 15 * time.Second,
	})
	c.t.Cleanup(func() { _ = client.Close() })
	return client
}
