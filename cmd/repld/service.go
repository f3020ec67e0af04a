package main

import (
	"repld/failover"
	"repld/internal/operate/config"
)

// putInForce records the settings that the node runs with.
func (d *daemon) putInForce(c *config.Config) {
	d.inForce.Store(c)
	password, users := c.LoginFingerprints()
	d.offered.Store(&failover.Service{
		Port:     c.Client.TCP != "",
		TLS:      c.Client.TCP != "" && c.Client.TLSCert != "",
		Password: password,
		Users:    users,
		Archive:  c.Archive.URL != "" && c.Archive.Role != "standby",
	})
}
