package credentials

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"repld/internal/base/certfiles"
	"repld/internal/operate/certs"
	"repld/internal/operate/setup"
)

// Keys of the nodes' Secret, beside the files of replctl init.
const (
	insecureUsersKey = "users-insecure.acl"
	insecureSumKey   = "users-insecure.sha256" // of that file as it was derived
	// A pod's volume names this key, so that the pod cannot start before its renewal. Earlier ones
	// stay, because the pods of earlier revisions need them.
	renewedPrefix = "renewed-"
)

// operatorUser has all rights where the user default has only those of [appUser].
const operatorUser = "operator"

func (c *contents) completeNodes() error {
	data := c.data[nodesSecret]
	if c.actions[nodesSecret] == create {
		password, err := c.issuer.Password()
		if err != nil {
			return err
		}
		appPassword := string(c.data[appSecret][setup.PasswordFile])
		data[setup.PasswordFile] = []byte(password + "\n")
		data[setup.UsersFile] = []byte(setup.ACLLine(appUser, appPassword, setup.RoleWrite.ACLRules()))
		data[certs.CACert] = c.issuer.Authorities[certs.CACert]
		data[setup.ClientCAFile] = c.issuer.Authorities[setup.ClientCAFile]
	}
	if c.Insecure {
		if err := c.deriveInsecureUsers(); err != nil {
			return err
		}
	}
	_, renewed := data[renewedPrefix+c.Renewal]
	renew := c.Renewal != "" && !renewed
	if renew {
		data[renewedPrefix+c.Renewal] = []byte{}
	}
	for _, n := range c.Nodes {
		if !renew && c.hasCertificate(n) {
			continue
		}
		if c.issuer == nil {
			return fmt.Errorf("%s needs a certificate, but the Secret %s is missing. %s",
				n.Name, c.secretName(authoritySecret), c.remedies())
		}
		pair, err := c.issuer.Node(n.Name, c.hostsOf(n), data[n.Name+".key"])
		if err != nil {
			return fmt.Errorf("issue the certificate of %s: %w. %s", n.Name, err, c.remedies())
		}
		maps.Copy(data, pair)
		if renew && !c.hasCertificate(n) {
			return fmt.Errorf("the authority expires within 30 days, so a renewal does not help. %s",
				c.remedies())
		}
	}
	return nil
}

// hasCertificate reports whether a node has a certificate for all its names that raises no alarm.
func (c *contents) hasCertificate(n setup.Node) bool {
	data := c.data[nodesSecret]
	chain, err := certfiles.ParseCerts(n.Name, data[n.Name+".crt"])
	if err != nil {
		return false
	}
	if _, err := tls.X509KeyPair(data[n.Name+".crt"], data[n.Name+".key"]); err != nil {
		return false
	}
	uncovered := func(host string) bool { return chain[0].VerifyHostname(host) != nil }
	return time.Until(chain[0].NotAfter) >= certfiles.ExpiryWarning &&
		!slices.ContainsFunc(c.hostsOf(n), uncovered)
}

// hostsOf returns the names at which clients reach a node, from any namespace.
func (r *Release) hostsOf(n setup.Node) (hosts []string) {
	names := []string{n.Host}
	if !n.Witness {
		names = append(names, r.Services...)
	}
	for _, name := range names {
		qualified := name + "." + r.Namespace
		hosts = append(hosts, name, qualified, qualified+".svc", qualified+".svc.cluster.local")
		if r.Domain != "" {
			hosts = append(hosts, name+"."+r.Domain)
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// deriveInsecureUsers brings the ACL file for insecure clients up to date.
func (c *contents) deriveInsecureUsers() error {
	data := c.data[nodesSecret]
	sum := func() string { return fmt.Sprintf("%x", sha256.Sum256(data[insecureUsersKey])) }
	// To overwrite an edit could bring back a password that it has revoked.
	if _, ok := data[insecureUsersKey]; ok && sum() != string(data[insecureSumKey]) {
		return c.errDerivedEdited()
	}
	users, err := insecureUsers(string(data[setup.UsersFile]), string(data[setup.PasswordFile]))
	if err != nil {
		return fmt.Errorf("%s in the Secret %s %w", setup.UsersFile, c.Name, err)
	}
	data[insecureUsersKey] = []byte(users)
	data[insecureSumKey] = []byte(sum())
	return nil
}

// operatorRules are the rights that the user default has without insecure clients.
const operatorRules = "~* %R~repld:log* &* +@all"

// insecureUsers returns the ACL file for clients that give only a password. They are the user
// default, who must therefore have no more rights than [appUser].
func insecureUsers(users, operatorPassword string) (string, error) {
	for _, name := range []string{"default", operatorUser} {
		if _, found := rulesOf(users, name); found {
			return "", fmt.Errorf("has the user %s, whom insecureClients defines: remove that line",
				name)
		}
	}
	rules, found := rulesOf(users, appUser)
	if !found {
		return "", fmt.Errorf("lacks the user %s, whom insecureClients needs: put that line back",
			appUser)
	}
	return strings.TrimRight(users, "\n") + "\nuser default " + strings.Join(rules, " ") + "\n" +
		setup.ACLLine(operatorUser, strings.TrimRight(operatorPassword, "\r\n"), operatorRules), nil
}

// rulesOf returns the rules of a user in the text of an ACL file.
func rulesOf(users, name string) (rules []string, found bool) {
	for line := range strings.Lines(users) {
		if words := strings.Fields(line); len(words) >= 2 && words[0] == "user" && words[1] == name {
			return words[2:], true
		}
	}
	return nil, false
}
