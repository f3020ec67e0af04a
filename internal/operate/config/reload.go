package config

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
)

// Reload returns c updated with the reloadable settings of next, and the keys of all that differ.
func (c *Config) Reload(next *Config) (now *Config, changes admin.SettingChanges) {
	copied := *c
	now = &copied
	now.sources = maps.Clone(c.sources)
	secrets := now.secrets()
	for key, s := range next.secrets() {
		if *s != *secrets[key] && (*s == "") == (*secrets[key] == "") {
			// Whether a secret is required is fixed when the listener opens.
			*secrets[key] = *s
			changes.Reload = append(changes.Reload, key)
		}
	}
	later := fields(next)
	for i, f := range fields(now) {
		n := later[i]
		// A derived default changes with the settings that it depends on.
		chosen := c.sources[f.Key].kind != "default" || next.sources[f.Key].kind != "default"
		bothAuto := c.sources[f.Key].auto && next.sources[f.Key].auto
		if f.Key == "state.cache" && (bothAuto || !chosen) {
			// A cache cannot follow the memory, which matters only if that has shrunk by much.
			chosen = next.State.Cache < c.State.Cache/4*3
		}
		same := reflect.DeepEqual(f.Value.Interface(), n.Value.Interface())
		if same || !chosen {
			continue
		}
		if settings.Reloadable(f.Key) && (!strings.HasSuffix(f.Key, "_file") || (f.Value.String() == "") == (n.Value.String() == "")) {
			f.Value.Set(n.Value)
			now.sources[f.Key] = next.sources[f.Key]
			changes.Reload = append(changes.Reload, f.Key)
			continue
		}
		if c.Role != RoleWitness || !matchesKey(f.Key, dataNodeKeys) {
			changes.Restart = append(changes.Restart, f.Key)
		}
	}
	sameFile := now.Client.PasswordFile == next.Client.PasswordFile
	if sameFile && now.Client.Password != next.Client.Password { // no setting shows the change
		changes.Restart = append(changes.Restart, "requirepass")
	}
	if !slices.Equal(c.AllGroups, next.AllGroups) {
		changes.Restart = append(changes.Restart, "groups")
	}
	slices.Sort(changes.Reload)
	changes.Reload = slices.Compact(changes.Reload)
	return now, changes
}

// secrets returns the contents of the secret files by key.
func (c *Config) secrets() map[string]*Secret {
	return map[string]*Secret{
		"client.password_file":     &c.Client.Password,
		"client.acl_file":          &c.Client.ACL,
		"sentinel.password_file":   &c.Sentinel.Password,
		"token.etcd.password_file": (*Secret)(&c.Token.Etcd.Password),
	}
}

// Paths returns the files that the settings come from, and all paths that they name, sorted.
func (c *Config) Paths() []string {
	paths := map[string]bool{}
	for _, g := range c.GroupConfigs() {
		for _, f := range fields(g) {
			if from := g.sources[f.Key]; from.kind == "file" {
				paths[from.name] = true
			}
			if f.IsPath && f.Value.String() != "" {
				paths[f.Value.String()] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(paths))
}
