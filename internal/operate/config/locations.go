package config

import (
	"slices"
	"strings"

	"repld/internal/operate/admin"
)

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

// Settings returns what [LoadOptions.Text] needs to arrive at c. It leaves out the commands of
// hooks and drills, whose arguments may be secret.
func (c *Config) Settings() (admin.Settings, error) {
	text, err := c.yamlOf(slices.DeleteFunc(fields(c), func(f field) bool {
		section, _, _ := strings.Cut(f.Key, ".")
		return c.sources[f.Key].kind == "default" || section == "hooks" || section == "drill"
	}))
	s := admin.Settings{Cluster: c.Cluster, Node: c.Node, YAML: string(text), File: c.file}
	return s, err
}
