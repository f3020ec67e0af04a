package setup

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"repld/internal/operate/certs"
)

// User is a service that logs in under a name of its own.
type User struct {
	Name     string
	ReadOnly bool
}

// ParseUser reads NAME or NAME:read.
func ParseUser(s string) (u User) {
	u.Name, u.ReadOnly = strings.CutSuffix(s, ":read")
	return u
}

// aclRules returns u's permissions in ACL file syntax. ROLE is an admin command, but Sentinel
// clients need it to verify the node that they were sent to.
func (u User) aclRules() string {
	if u.ReadOnly {
		return "%R~* &* +@read +@connection +@transaction +@pubsub -publish -spublish +cluster -@admin +info +role"
	}
	return "~* &* +@all -@admin -flushall -flushdb -swapdb +role"
}

func checkUsers(users []User) error {
	names := map[string]bool{}
	for _, u := range users {
		switch {
		case !certs.ValidNodeName(u.Name) || u.Name == "ca" || u.Name == "default":
			return fmt.Errorf("user %q: want NAME or NAME:read (%s; not ca or default)", u.Name, certs.NodeNameRule)
		case names[u.Name]:
			return fmt.Errorf("two users are named %s", u.Name)
		}
		names[u.Name] = true
	}
	return nil
}

// writeUsers creates the client CA and a folder for each user. It returns the files with which a
// node authenticates those users and the operator.
func (c *Cluster) writeUsers() (files, error) {
	authority := c.certRequest(ClientCADir, "")
	if _, err := certs.InitCA(authority); err != nil {
		return nil, err
	}
	ca, err := os.ReadFile(filepath.Join(authority.Dir, certs.CACert))
	if err != nil {
		return nil, err
	}
	list := []byte("# Users and permissions. Keep this file the same on every node; after a change, run systemctl reload repld. The value after # is the SHA-256 of a password.\n")
	for _, u := range c.Users {
		password, err := c.generatePassword()
		if err != nil {
			return nil, err
		}
		list = fmt.Appendf(list, "user %s on #%x %s\n", u.Name, sha256.Sum256([]byte(password)), u.aclRules())
		r := c.certRequest(ClientCADir, u.Name)
		// Nodes cannot warn of a client certificate's expiry, and the ACL file can revoke a user.
		r.Lifetime = certs.CALifetime
		own := files{PasswordFile: []byte(password + "\n"), ConnectionFile: c.connectionSettings(u, password)}
		if err := c.writeFolder(filepath.Join(UsersDir, u.Name), r, own); err != nil {
			return nil, fmt.Errorf("user %s: %w", u.Name, err)
		}
	}
	password, err := c.generatePassword()
	return files{ClientCAFile: ca, UsersFile: list, PasswordFile: []byte(password + "\n")}, err
}

func (c *Cluster) generatePassword() (string, error) {
	b := make([]byte, 16)
	if _, err := io.ReadFull(c.Rand, b); err != nil {
		return "", fmt.Errorf("generate password: %w", err)
	}
	return fmt.Sprintf("%x", b), nil
}
