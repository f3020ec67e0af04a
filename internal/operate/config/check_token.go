package config

import (
	"fmt"
	"strings"
	"time"

	"repld/internal/base/secret"
	"repld/internal/operate/settings"
)

// minElection is the lowest election timeout allowed. Scheduling delays on a busy machine can
// exceed even this.
const minElection = 50 * time.Millisecond

// checkToken validates the token store. It rejects settings of other stores, which the operator
// would expect to have an effect.
func (c *Config) checkToken(p *problems) {
	set := func(key string) bool { return c.sources[key].kind != "default" }
	for key, on := range map[string]bool{"token.path": c.Token.Path != "", "token.shared": c.Token.Shared} {
		if set(key) && on && c.Token.Store != StoreFile {
			c.reportError(p, key, "requires token.store file, but the store is %s", c.Token.Store)
		}
	}
	if c.Token.Store == StoreFile && c.Token.Shared && c.Token.Path == "" {
		c.reportError(p, "token.shared", "needs token.path, the directory that all nodes share")
	}
	c.checkEtcd(p)
	if c.Token.Store != StoreRaft {
		return
	}
	switch n := len(c.Voters()); {
	case len(c.Peers) < 2: // without its data, it would promote itself, even if others have joined
		c.reportError(p, "token.store", "raft needs peers: a single node uses store file")
	case c.Token.Election < minElection:
		c.reportError(p, "token.election", "%v is less than %v: any brief delay would trigger a leader election", c.Token.Election, minElection)
	case n < 3:
		c.warnOfFewVoters("token.store")
	}
}

// checkEtcd validates the etcd settings. Passwords and certificates require an encrypted
// connection.
func (c *Config) checkEtcd(p *problems) {
	e := &c.Token.Etcd
	if c.Token.Store != StoreEtcd {
		if len(e.Endpoints) > 0 {
			c.reportError(p, "token.etcd.endpoints", "requires token.store etcd, but the store is %s", c.Token.Store)
		}
		return
	}
	if len(e.Endpoints) == 0 && !p.unparsed["token.etcd.endpoints"] {
		c.reportError(p, "token.store", "etcd needs token.etcd.endpoints")
	}
	secure := false
	for _, u := range e.Endpoints {
		switch {
		case strings.HasPrefix(u, "https://"):
			secure = true
		case strings.HasPrefix(u, "http://"):
			if host := strings.TrimPrefix(u, "http://"); !isLoopback(host) && e.User != "" {
				c.reportError(p, "token.etcd.endpoints", "%s would send the password in plain text: use https://", secret.RedactURL(u))
			} else if !isLoopback(host) {
				c.Warnings = append(c.Warnings, fmt.Sprintf("token.etcd.endpoints: %s is in plain text: anyone who can reach it can reassign the leader lock", secret.RedactURL(u)))
			}
		default:
			c.reportError(p, "token.etcd.endpoints", "%q begins with neither http:// nor https://", secret.RedactURL(u))
		}
	}
	if (e.Cert == "") != (e.Key == "") {
		c.reportError(p, "token.etcd.cert", "cert and key must be set together")
	}
	if (e.CA != "" || e.Cert != "") && !secure && len(e.Endpoints) > 0 {
		c.reportError(p, "token.etcd.ca", "has no effect: none of the endpoints is https://")
	}
	if (e.User == "") != (e.PasswordFile == "") {
		c.reportError(p, "token.etcd.user", "user and password_file must be set together")
	}
}

// checkWitness validates the settings of a witness, which has no clients and no state.
func (c *Config) checkWitness(p *problems) {
	if c.Role != RoleWitness {
		return
	}
	if len(c.Peers) == 0 {
		c.reportError(p, "role", "a witness needs peers")
	}
	if c.Token.Store == StoreFile {
		c.reportError(p, "role", "a witness needs token.store raft or etcd; with store file it has nothing to vote on")
	}
	for _, key := range []string{"client.socket", "client.tcp", "client.forward_listen", "client.password_file", "client.acl_file", "apply_delay"} {
		if c.sources[key].kind != "default" {
			c.reportError(p, key, "has no effect on a witness, which serves no clients and holds no data")
		}
	}
	if c.Mode == settings.ModeLagged {
		c.reportError(p, "mode", "lagged has no effect on a witness, which holds no data")
	}
}

// setDefaultTokenStore defaults the token store to raft if there are at least three voters and the
// cluster has automatic failover or a witness, both of which need a shared token. Other clusters
// keep the file store: with raft, a manual promotion would need a majority, whereas the last active
// and k other nodes are enough without it.
func (c *Config) setDefaultTokenStore() {
	for _, key := range []string{"token.store", "token.path", "token.shared"} {
		if c.sources[key].kind != "default" {
			return
		}
	}
	if len(c.Voters()) >= 3 && (c.Failover.Mode == "automatic" || len(c.DataNodes()) < len(c.Peers)) {
		c.Token.Store = StoreRaft
	}
}
