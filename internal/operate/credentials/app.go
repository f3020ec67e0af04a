package credentials

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"repld/internal/operate/certs"
	"repld/internal/operate/setup"
)

// appUser is the user of the application's Secret.
const appUser = "app"

// agentAddr is where the chart's sidecar listens.
const agentAddr = "127.0.0.1:6379"

// completeApp creates the login of a new Secret, and computes the addresses of any.
func (c *contents) completeApp() error {
	data := c.data[appSecret]
	if c.actions[appSecret] == create {
		password, err := c.issuer.Password()
		if err != nil {
			return err
		}
		pair, err := c.issuer.Client(appUser)
		if err != nil {
			return err
		}
		maps.Copy(data, pair)
		data[setup.PasswordFile] = []byte(password)
		data[certs.CACert] = c.issuer.Authorities[certs.CACert]
	}
	// An edit often leaves a line end, which a variable or a URL would pass on.
	password := strings.TrimRight(string(data[setup.PasswordFile]), "\r\n")
	data[setup.PasswordFile] = []byte(password)
	if err := c.checkEditedPassword(password); err != nil {
		return err
	}
	host, port := c.Service+"."+c.Namespace+".svc", strconv.Itoa(c.Port)
	agent := url.URL{Scheme: "redis", User: url.UserPassword(appUser, password), Host: agentAddr}
	direct := url.URL{Scheme: "rediss", User: agent.User, Host: net.JoinHostPort(host, port)}
	if c.Insecure {
		direct.Scheme = "redis"
	}
	values := map[string]string{"host": host, "port": port, "username": appUser, "url": direct.String()}
	if c.Shards == 0 { // an agent refuses cluster mode
		values["agent-url"] = agent.String()
	}
	for key, value := range values {
		data[key] = []byte(value)
	}
	data[setup.ConnectionFile] = c.setupCluster().ConnectionSettings(setup.User{Name: appUser}, password)
	return nil
}

// checkEditedPassword refuses to publish a new password that the line of [appUser] lacks. One that
// is already published passes, so that nothing holds up its revocation. Without a line, the user is
// replicated, and only the nodes know its passwords.
func (c *contents) checkEditedPassword(password string) error {
	if published, err := url.Parse(string(c.data[appSecret]["url"])); err == nil {
		if former, _ := published.User.Password(); former == password {
			return nil
		}
	}
	hash := fmt.Sprintf("#%x", sha256.Sum256([]byte(password)))
	givesPassword := func(rule string) bool {
		return rule == ">"+password || strings.EqualFold(rule, hash)
	}
	rules, found := rulesOf(string(c.data[nodesSecret][setup.UsersFile]), appUser)
	if found && !slices.ContainsFunc(rules, givesPassword) {
		return c.errUnknownPassword()
	}
	return nil
}

// setupCluster returns the release as its clients see it.
func (r *Release) setupCluster() *setup.Cluster {
	c := &setup.Cluster{
		Name: cmp.Or(r.Sentinel, r.Cluster), Shards: r.Shards, InsecureClients: r.Insecure, NoSocket: true,
		ClientPort: setup.DefaultClientPort, SentinelPort: setup.DefaultSentinelPort,
	}
	for _, n := range r.Nodes {
		n.Host = strings.TrimSuffix(n.Host+"."+r.Domain, ".")
		c.Nodes = append(c.Nodes, n)
	}
	return c
}
