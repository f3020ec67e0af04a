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
	Name string
	Role UserRole
}

// UserRole selects the permissions of a [User].
type UserRole string

// Roles of users.
const (
	RoleWrite   UserRole = ""
	RoleRead    UserRole = "read"
	RoleMonitor UserRole = "monitor" // redis_exporter
)

// aclRules holds the permissions of each role in ACL file syntax. ROLE is an admin command, but
// Sentinel clients need it to verify the node that they were sent to. The last rule of a writer is
// acl.EventsRule. A monitor has the commands that redis_exporter sends with its default flags, and
// no key or channel.
var aclRules = map[UserRole]string{
	RoleWrite: "~* &* +@all -@admin -flushall -flushdb -swapdb +role +select|keyspace-events",
	RoleRead:  "%R~* &* +@read +@connection +@transaction +@pubsub -publish -spublish +cluster -@admin +info +role",
	RoleMonitor: "-@all +info +config|get +client|setname +cluster|info +command|info " +
		"+slowlog|get +slowlog|len +latency|latest +latency|histogram",
}

// ACLRules returns the permissions of the role in ACL file syntax.
func (r UserRole) ACLRules() string { return aclRules[r] }

// ParseUser reads NAME, NAME:read or NAME:monitor. [Cluster.Check] rejects other roles.
func ParseUser(s string) User {
	name, role, _ := strings.Cut(s, ":")
	return User{name, UserRole(role)}
}

func checkUsers(users []User) error {
	names := map[string]bool{}
	for _, u := range users {
		switch {
		case !certs.ValidNodeName(u.Name) || u.Name == "ca" || u.Name == "default" || aclRules[u.Role] == "":
			return fmt.Errorf("user %q: want NAME, NAME:read or NAME:monitor (%s; not ca or default)", u.Name, certs.NodeNameRule)
		case names[u.Name]:
			return fmt.Errorf("two users are named %s", u.Name)
		}
		names[u.Name] = true
	}
	return nil
}

// writeUsers creates a folder for each user, and the client CA if there is one. It returns the
// files with which a node authenticates those users and the operator.
func (c *Cluster) writeUsers() (files, error) {
	access := files{}
	if !c.NoClientCerts {
		if err := c.writeAuthority(ClientCADir); err != nil {
			return nil, err
		}
		ca, err := os.ReadFile(filepath.Join(c.Dir, ClientCADir, certs.CACert))
		if err != nil {
			return nil, err
		}
		access[ClientCAFile] = ca
	}
	list := []byte("# Users and permissions. Keep this file the same on every node; after a change, run systemctl reload repld. The value after # is the SHA-256 of a password.\n")
	for _, u := range c.Users {
		password, err := c.generatePassword()
		if err != nil {
			return nil, err
		}
		list = append(list, ACLLine(u.Name, password, aclRules[u.Role])...)
		if err := c.writeUserFolder(u, password); err != nil {
			return nil, fmt.Errorf("user %s: %w", u.Name, err)
		}
	}
	password, err := c.generatePassword()
	access[UsersFile], access[PasswordFile] = list, []byte(password+"\n")
	return access, err
}

// ACLLine returns the line of an ACL file for a user.
func ACLLine(name, password, rules string) string {
	return fmt.Sprintf("user %s on #%x %s\n", name, sha256.Sum256([]byte(password)), rules)
}

func (c *Cluster) writeUserFolder(u User, password string) error {
	own := files{PasswordFile: []byte(password + "\n"), ConnectionFile: c.ConnectionSettings(u, password)}
	if u.Role == RoleMonitor {
		own[ExporterFile] = c.exporterSettings(u, password)
	}
	if !c.NoClientCerts {
		if err := own.addCertificate(c.clientCertRequest(u.Name)); err != nil {
			return err
		}
	}
	return c.writeFolder(filepath.Join(UsersDir, u.Name), own)
}

func (c *Cluster) clientCertRequest(name string) certs.Request {
	r := c.certRequest(ClientCADir, name)
	// Nodes cannot warn of a client certificate's expiry, and the ACL file can revoke a user.
	r.Lifetime = certs.CALifetime
	return r
}

func (c *Cluster) generatePassword() (string, error) {
	b := make([]byte, 16)
	if _, err := io.ReadFull(c.Rand, b); err != nil {
		return "", fmt.Errorf("generate password: %w", err)
	}
	return fmt.Sprintf("%x", b), nil
}
