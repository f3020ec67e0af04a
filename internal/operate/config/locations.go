package config

import "repld/internal/operate/admin"

// Locations returns the names and paths of each group.
func (c *Config) Locations() (all []admin.Locations) {
	for _, g := range c.GroupConfigs() {
		archive := g.Archive
		if g.Sharded() {
			archive = g.groupArchive
		}
		all = append(all, admin.Locations{
			Cluster: g.Cluster, Node: g.Node, Group: g.Group, Data: g.Data,
			ClientSocket: g.Client.Socket, PasswordFile: g.Client.PasswordFile,
			ArchiveURL: archive.URL, ArchiveKeyFile: archive.KeyFile,
		})
	}
	return all
}
