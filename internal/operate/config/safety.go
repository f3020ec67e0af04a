package config

import (
	"os"

	"repld/internal/base/secret"
)

// reportUnsafe records a setting that allows unintended access. A strict check rejects it. For
// compatibility, a node still starts, with an alarm.
func (c *Config) reportUnsafe(p *problems, key, format string, args ...any) {
	n := len(p.warnings)
	if c.reportWarning(p, key, format, args...); len(p.warnings) > n {
		c.SecurityWarnings = append(c.SecurityWarnings, p.warnings[n].String())
	}
}

// checkSafety reports combinations of settings that grant more access than they appear to.
func (c *Config) checkSafety(p *problems) {
	cl, s := &c.Client, &c.Sentinel
	if l := cl.tcpListeners(); l != nil && !cl.RequiresLogin() && cl.TLSCA == "" {
		for key, list := range map[string][]string{"client.users": cl.Users, "client.groups": cl.Groups} {
			if len(list) > 0 {
				c.reportWarning(p, key, "restricts only the unix socket, and %s %s requires no login: also set client.password_file or client.acl_file", l[0].key, l[0].addr)
			}
		}
	}
	if s.Listen != "" && !isLoopback(s.Listen) && s.Failover && s.PasswordFile == "" && s.TLSCA == "" {
		c.reportUnsafe(p, "sentinel.failover", "lets anyone who can reach sentinel.listen %s start a switchover: set sentinel.password_file or sentinel.tls_ca, or remove sentinel.failover", s.Listen)
	}
}

// checkKeyFileModes checks the permissions of the key files that this package does not read.
func (c *Config) checkKeyFileModes(p *problems) {
	for key, path := range map[string]string{"archive.key_file": c.Archive.KeyFile, "ship.key_file": c.Ship.KeyFile} {
		if path == "" {
			continue
		}
		if info, err := os.Stat(path); err != nil {
			continue // reported where the file is read
		} else if err := secret.CheckFilePrivate(path, info); err != nil {
			c.reportUnsafe(p, key, "%v", err)
		}
	}
}
