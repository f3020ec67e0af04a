package psyncclient

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"
	"time"

	"repld/internal/base/certfiles"
	"repld/internal/base/secret"
)

// Source describes how to connect to a Redis server. It contains no secrets, only the paths of
// their files.
type Source struct {
	Addr         string `json:"addr"`
	User         string `json:"user,omitempty"`
	PasswordFile string `json:"password_file,omitempty"`
	TLS          bool   `json:"tls,omitempty"`
	// File with CA certificates; the default is the system pool.
	CA string `json:"ca,omitempty"`
	// Optional address at which the source and its Sentinels reach this cluster.
	Announce string `json:"announce,omitempty"`
}

// ParseSource parses redis://[USER@]HOST[:PORT], or rediss:// for TLS.
func ParseSource(text string) (s Source, err error) {
	u, err := url.Parse(text)
	if err != nil {
		return s, errors.New("invalid Redis address: want redis://HOST:PORT")
	}
	_, password := u.User.Password()
	switch {
	case u.Scheme != "redis" && u.Scheme != "rediss" || u.Hostname() == "":
		return s, errors.New("want redis://HOST:PORT, or rediss://HOST:PORT for TLS")
	case password:
		return s, errors.New("a password in the address is visible to other users: put it in a file with mode 0600 and pass --password-file")
	case u.Path != "" && u.Path != "/" || u.RawQuery != "":
		return s, errors.New("an import always includes all databases: remove everything after HOST:PORT")
	}
	port := u.Port()
	if port == "" {
		port = "6379"
	}
	return Source{Addr: net.JoinHostPort(u.Hostname(), port), User: u.User.Username(), TLS: u.Scheme == "rediss"}, nil
}

// String returns the address as a URL.
func (s Source) String() string {
	if s.TLS {
		return "rediss://" + s.Addr
	}
	return "redis://" + s.Addr
}

const (
	dialTimeout    = 10 * time.Second
	requestTimeout = 30 * time.Second
	// IdleTimeout is how long a source may send nothing. A healthy source sends data every 10
	// seconds.
	IdleTimeout = 60 * time.Second
)

// Dial connects and logs in. The connection is closed when ctx ends.
func Dial(ctx context.Context, s Source) (*Conn, error) {
	dialer := net.Dialer{Timeout: dialTimeout}
	raw, err := dialer.DialContext(ctx, "tcp", s.Addr)
	if err != nil {
		return nil, err
	}
	c := NewConn(ctx, raw)
	if s.TLS {
		secured, err := s.startTLS(ctx, raw)
		if err != nil {
			_ = c.Close()
			return nil, err
		}
		c.raw = secured
		c.setReader(secured)
	}
	if err := c.login(s); err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

func (s Source) startTLS(ctx context.Context, raw net.Conn) (net.Conn, error) {
	host, _, err := net.SplitHostPort(s.Addr)
	if err != nil {
		return nil, err
	}
	trusted, err := certfiles.Read(certfiles.Options{Files: certfiles.Files{CA: s.CA}, Lenient: true})
	if err != nil {
		return nil, err
	}
	o := trusted.ClientConfig()
	o.ServerName = host
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	c := tls.Client(raw, o)
	return c, c.HandshakeContext(ctx)
}

func (c *Conn) login(s Source) error {
	if s.PasswordFile != "" {
		info, err := os.Stat(s.PasswordFile)
		if err == nil {
			err = secret.CheckFilePrivate(s.PasswordFile, info)
		}
		if err != nil {
			return err
		}
		password, err := os.ReadFile(s.PasswordFile)
		if err != nil {
			return err
		}
		words := []string{"AUTH", strings.TrimRight(string(password), "\r\n")}
		if s.User != "" {
			words = []string{"AUTH", s.User, words[1]}
		}
		if _, err := c.Do(words...); err != nil {
			return fmt.Errorf("log in: %w", err)
		}
	}
	_, err := c.Do("PING")
	return err
}
