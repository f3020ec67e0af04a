package config

import (
	"maps"
	"reflect"
	"strings"
)

// reloadableKeys lists the settings that can change without a restart. A key that ends with a dot
// is a prefix.
var reloadableKeys = []string{"log.level", "hooks.", "client.max_clients", "client.idle_timeout", "limits.bulk_rate", "limits.script", "limits.size", "evict.", "limits.processors", "client.password_file", "client.acl_file", "sentinel.password_file", "token.etcd.password_file"}

// Reload returns c updated with the reloadable settings of next, and the keys of changed settings
// that need a restart.
func (c *Config) Reload(next *Config) (now *Config, waiting []string) {
	copied := *c
	now = &copied
	now.sources = maps.Clone(c.sources)
	secrets := now.secrets()
	for i, s := range next.secrets() {
		if (*s == "") == (*secrets[i] == "") {
			// Whether a secret is required is fixed when the listener opens.
			*secrets[i] = *s
		}
	}
	later := fields(next)
	for i, f := range fields(now) {
		n := later[i]
		// A derived default changes with the settings that it depends on.
		chosen := c.sources[f.Key].kind != "default" || next.sources[f.Key].kind != "default"
		if reflect.DeepEqual(f.Value.Interface(), n.Value.Interface()) || !chosen {
			continue
		}
		if matchesKey(f.Key, reloadableKeys) && (!strings.HasSuffix(f.Key, "_file") || (f.Value.String() == "") == (n.Value.String() == "")) {
			f.Value.Set(n.Value)
			now.sources[f.Key] = next.sources[f.Key]
			continue
		}
		waiting = append(waiting, f.Key)
	}
	return now, waiting
}

// secrets returns the contents of the secret files in a fixed order.
func (c *Config) secrets() []*Secret {
	return []*Secret{&c.Client.Password, &c.Client.ACL, &c.Sentinel.Password, (*Secret)(&c.Token.Etcd.Password)}
}
