package config

import (
	"maps"
	"reflect"
	"strings"
)

// live are the settings that a running node takes. A key that ends with a dot stands for all that begin so.
var live = []string{"log.level", "hooks.", "client.max_clients", "client.idle_timeout", "limits.bulk_rate", "limits.script", "limits.processors", "client.password_file", "client.acl_file", "sentinel.password_file", "token.etcd.password_file"}

// Reload returns the settings that are in force once a running node has taken what it can of next, and the keys of those that wait for a restart.
func (c *Config) Reload(next *Config) (now *Config, waiting []string) {
	copied := *c
	now = &copied
	now.sources = maps.Clone(c.sources)
	secrets := now.secrets()
	for i, s := range next.secrets() {
		if (*s == "") == (*secrets[i] == "") { // whether one is asked for at all is settled when a listener opens
			*secrets[i] = *s
		}
	}
	later := fields(next)
	for i, f := range fields(now) {
		n := later[i]
		chosen := c.sources[f.key].kind != "default" || next.sources[f.key].kind != "default" // what follows from others changes with them
		if reflect.DeepEqual(f.value.Interface(), n.value.Interface()) || !chosen {
			continue
		}
		if among(f.key, live) && (!strings.HasSuffix(f.key, "_file") || (f.value.String() == "") == (n.value.String() == "")) {
			f.value.Set(n.value)
			now.sources[f.key] = next.sources[f.key]
			continue
		}
		waiting = append(waiting, f.key)
	}
	return now, waiting
}

// secrets are the contents of the files that hold some, always in the same order.
func (c *Config) secrets() []*Secret {
	return []*Secret{&c.Client.Password, &c.Client.ACL, &c.Sentinel.Password, (*Secret)(&c.Token.Etcd.Password)}
}
