package link

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"repld/internal/base/secret"
)

// The files of a credentials directory.
const (
	caFile       = "ca.crt"
	certFile     = "client.crt"
	keyFile      = "client.key"
	userFile     = "user"
	passwordFile = "password"
)

// credentials are the contents of a credentials directory.
type credentials struct {
	tls            *tls.Config // nil without TLS
	user, password string      // an empty password means no login
}

// readCredentials reads a credentials directory. "" stands for an empty one.
func readCredentials(dir string) (c credentials, err error) {
	if dir == "" {
		return c, nil
	}
	files, err := readFiles(dir)
	if err == nil {
		c.tls, err = tlsConfig(files)
	}
	if err != nil {
		return credentials{}, fmt.Errorf("credentials in %s: %w", dir, err)
	}
	c.user = cmp.Or(strings.TrimSpace(string(files[userFile])), "default")
	c.password = strings.TrimRight(string(files[passwordFile]), "\r\n")
	return c, nil
}

// readFiles returns the contents of the files that exist, by name.
func readFiles(dir string) (map[string][]byte, error) {
	if _, err := os.ReadDir(dir); err != nil {
		return nil, err // a mistyped path must not turn TLS off
	}
	files := map[string][]byte{}
	for _, name := range [...]string{caFile, certFile, keyFile, userFile, passwordFile} {
		path := filepath.Join(dir, name)
		info, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil && (name == keyFile || name == passwordFile) {
			err = secret.CheckFilePrivate(path, info)
		}
		if err == nil {
			files[name], err = os.ReadFile(path)
		}
		if err != nil {
			return nil, err
		}
	}
	return files, nil
}

func tlsConfig(files map[string][]byte) (*tls.Config, error) {
	ca, hasCA := files[caFile]
	cert, hasCert := files[certFile]
	key, hasKey := files[keyFile]
	switch {
	case hasCert != hasKey:
		return nil, fmt.Errorf("want both or neither of %s and %s", certFile, keyFile)
	case hasCert && !hasCA:
		return nil, fmt.Errorf("%s needs %s, which verifies the servers", certFile, caFile)
	case !hasCA:
		return nil, nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool()}
	if !config.RootCAs.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("%s holds no certificate", caFile)
	}
	if hasCert {
		pair, err := tls.X509KeyPair(cert, key)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", certFile, err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}
