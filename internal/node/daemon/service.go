package daemon

import (
	"repld/failover"
	"repld/internal/operate/config"
)

// setEffectiveConfig records the settings that the node runs with.
func (d *daemon) setEffectiveConfig(c *config.Config) {
	d.effectiveConfig.Store(c)
	if report := d.process.o.OnPassword; report != nil {
		report(string(c.Client.Password)) // before it applies, because clients reconnect at once
	}
	password, users := c.LoginFingerprints()
	d.offeredService.Store(&failover.Service{
		StoresUsers: true,
		Port:        c.Client.TCP != "",
		TLS:         c.Client.TCP != "" && c.Client.TLSCert != "",
		Password:    password,
		Users:       users,
		Archive:     c.Archive.URL != "" && c.Archive.Role != "standby",

		ReplicatedUsers: c.Client.ReplicatedUsers,
	})
}
