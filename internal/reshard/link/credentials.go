package link

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"repld/internal/base/certfiles"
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
		c.tls, err = tlsConfig(dir)
	}
	if err != nil {
		return credentials{}, fmt.Errorf("credentials in %s: %w", dir, err)
	}
	c.user = cmp.Or(strings.TrimSpace(string(files[userFile])), "default")
	c.password = strings.TrimRight(string(files[passwordFile]), "\r\n")
	return c, nil
}

// readFiles returns the contents of the login's files that exist, by name.
func readFiles(dir string) (map[string][]byte, error) {
	if _, err := os.ReadDir(dir); err != nil {
		return nil, err // a mistyped path must not turn TLS off
	}
	files := map[string][]byte{}
	for _, name := range [...]string{userFile, passwordFile} {
		path := filepath.Join(dir, name)
		info, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil && name == passwordFile {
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

// CertificateProblems is [certfiles.Loader.Problems] for a credentials directory.
func CertificateProblems(dir string, now time.Time) []string {
	l, err := openCertificates(dir)
	switch {
	case err != nil:
		return []string{fmt.Sprintf("the reshard's credentials in %s are invalid: %v", dir, err)}
	case l == nil:
		return nil
	}
	return l.Problems(now)
}

func tlsConfig(dir string) (*tls.Config, error) {
	l, err := openCertificates(dir)
	if l == nil {
		return nil, err
	}
	return l.Current().ClientConfig(), nil
}

// openCertificates returns nil if the directory has none.
func openCertificates(dir string) (*certfiles.Loader, error) {
	existing := func(name string) string {
		path := filepath.Join(dir, name)
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return ""
		}
		return path
	}
	files := certfiles.Files{CA: existing(caFile), Cert: existing(certFile), Key: existing(keyFile)}
	hasCA, hasCert, hasKey := files.CA != "", files.Cert != "", files.Key != ""
	switch {
	case hasCert != hasKey:
		return nil, fmt.Errorf("want both or neither of %s and %s", certFile, keyFile)
	case hasCert && !hasCA:
		return nil, fmt.Errorf("%s needs %s, which verifies the servers", certFile, caFile)
	case !hasCA:
		return nil, nil
	}
	return certfiles.Open(certfiles.Options{Files: files})
}
