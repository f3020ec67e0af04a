package config

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"unicode/utf8"

	"repld/internal/base/secret"
	"repld/internal/base/textfile"
)

// Secret is a password that logs and dumps print as ***.
type Secret string

// String hides the secret.
func (Secret) String() string { return "***" }

// GoString hides the secret.
func (Secret) GoString() string { return "***" }

// LogValue hides the secret.
func (Secret) LogValue() slog.Value { return slog.StringValue("***") }

// MarshalText hides the secret.
func (Secret) MarshalText() ([]byte, error) { return []byte("***"), nil }

// readSecrets reads the files that only the node's own user may read. given is
// [LoadOptions.Password].
func (c *Config) readSecrets(p *problems, given Secret) {
	password := func(key, path string) string {
		if path == "" {
			return ""
		}
		text, err := readPassword(path)
		if err != nil {
			c.reportError(p, key, "%v", err)
		}
		if strings.TrimSpace(text) != text {
			c.Warnings = append(c.Warnings, key+": the password in "+path+" begins or ends with white space, which clients must also send")
		}
		return text
	}
	c.Client.Password = given
	if given == "" {
		c.Client.Password = Secret(password("client.password_file", c.Client.PasswordFile))
	}
	c.Sentinel.Password = Secret(password("sentinel.password_file", c.Sentinel.PasswordFile))
	if c.Token.Store == StoreEtcd {
		c.Token.Etcd.Password = password("token.etcd.password_file", c.Token.Etcd.PasswordFile)
		// etcd's client cannot send it, which would otherwise show only at the next promotion.
		if !utf8.ValidString(c.Token.Etcd.Password) {
			c.reportError(p, "token.etcd.password_file", "the password is not UTF-8, which etcd requires: "+
				"set another with etcdctl user passwd, and write it to %s", c.Token.Etcd.PasswordFile)
		}
	}
	if c.Client.ACLFile != "" {
		text, err := readSecret(c.Client.ACLFile, maxACLFile)
		if err != nil {
			c.reportError(p, "client.acl_file", "%v", err)
		}
		c.Client.ACL = Secret(cmp.Or(text, "\n")) // "" means that there is no file
	}
}

// readPassword reads the one line of a private file.
func readPassword(path string) (string, error) {
	text, err := readSecret(path, maxPasswordFile)
	if err != nil {
		return "", err
	}
	password := strings.TrimRight(text, "\r\n")
	if password == "" || strings.ContainsAny(password, "\r\n\x00") {
		return "", fmt.Errorf("%s has to hold one line with a password", path)
	}
	return password, nil
}

// readSecret reads a private file of at most limit bytes.
func readSecret(path string, limit int64) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", fmt.Errorf("cannot be read: %w", errors.Unwrap(err))
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", fmt.Errorf("cannot be read: %w", err)
	}
	if err := secret.CheckFilePrivate(path, info); err != nil {
		return "", err
	}
	text, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err != nil {
		return "", fmt.Errorf("cannot be read: %w", err)
	}
	if int64(len(text)) > limit {
		return "", fmt.Errorf("%s has more than %d bytes", path, limit)
	}
	return string(textfile.ToUTF8(text)), nil
}
