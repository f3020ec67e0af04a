package config

import (
	"maps"
	"reflect"
	"slices"

	"repld/internal/operate/settings"
)

// unusedRules lists the conditions under which settings have no effect, which would mislead an
// operator who sets them. A key that ends with a dot or an underscore is a prefix. Unused settings
// that prevent startup are handled by the checks of their section.
var unusedRules = []struct {
	when func(*Config) bool
	why  string
	keys []string
}{
	{func(c *Config) bool { return c.Role == RoleWitness }, "a witness holds no data and serves no clients", dataNodeKeys},
	{func(c *Config) bool { return len(c.Peers) == 0 }, "this node has no peers", []string{
		"tls.", "sync.policy", "sync.members", "failover.", "heartbeat.listen", "heartbeat.suspect", "heartbeat.proxied", "client.forward",
	}},
	{func(c *Config) bool { return c.Failover.Mode != settings.FailoverAutomatic }, "failover.mode is manual, so only an operator promotes", []string{
		"failover.step_down", "failover.startup", "failover.backoff", "failover.priority", "failover.prefer_zone", "failover.preferred", "failover.take_back", "failover.max_loss_",
		"failover.slow_after",
	}},
	{func(c *Config) bool { return c.Token.Store != StoreRaft }, "it is for token.store raft", []string{"token.election"}},
	{func(c *Config) bool { return c.Token.Store != StoreEtcd }, "it is for token.store etcd", []string{"token.etcd."}},
	{func(c *Config) bool {
		return c.Client.Forward != "on" && c.Client.ForwardListen == "" && c.Slots == "" && !c.Client.ReplicatedUsers
	}, "client.forward is off", []string{"client.forward_wait"}},
	{func(c *Config) bool { return c.Client.tcpListeners() == nil }, "client.tcp is not set", []string{"client.insecure", "client.tls_key"}},
	{func(c *Config) bool { return c.Sentinel.Listen == "" }, "sentinel.listen is not set", []string{"sentinel.failover"}},
	{func(c *Config) bool { return c.Archive.URL == "" }, "archive.url is not set", []string{"archive."}},
	{func(c *Config) bool { return c.Archive.BackupEvery == 0 }, "archive.backup_every is not set", []string{"archive.retain"}},
	{func(c *Config) bool { return c.Ship.URL == "" }, "ship.url is not set", []string{"ship.key_file", "ship.backup", "ship.every", "ship.rate"}},
	{func(c *Config) bool {
		return len(c.Hooks.OnRoleChange)+len(c.Hooks.OnAlarm)+len(c.Hooks.PrePromote) == 0
	}, "there is no hook", []string{"hooks.timeout"}},
	{func(c *Config) bool { return c.Probe.RESP == "" && len(c.Probe.Command) == 0 && c.Probe.HTTP == "" }, "there is no probe", []string{"probe.interval", "probe.timeout", "probe.failures"}},
	{func(c *Config) bool { return len(c.Drill.Command) == 0 }, "drill.command is not set", []string{"drill.timeout"}},
	{func(c *Config) bool { return c.Limits.Size == 0 }, "limits.size is not set", []string{"evict."}},
}

// dataNodeKeys lists the settings that apply only to data nodes.
var dataNodeKeys = []string{
	"client.", "sync.", "hooks.on_role_change", "hooks.pre_promote", "wal.", "state.", "limits.bulk_rate", "limits.digest_rate", "limits.commit_timeout", "limits.script", "limits.queue_bytes", "limits.write_rows", "disk.", "scrub.", "verify.",
	"limits.size", "evict.", "objectives.", "drill.", "archive.", "checkpoints.", "ship.", "probe.", "failover.priority", "failover.max_loss_",
	"failover.slow_after",
}

// unusedSettings maps each unused setting to the reason. It ignores settings that have their
// default value, because print-config writes those out.
func (c *Config) unusedSettings() map[string]string {
	out, declared := map[string]string{}, fields(&Config{})
	for i, f := range fields(c) {
		d := declared[i]
		d.Reset()
		if !reflect.DeepEqual(d.Value.Interface(), f.Value.Interface()) {
			out[f.Key] = c.unusedReason(f.Key)
		}
	}
	return out
}

func (c *Config) unusedReason(key string) string {
	for _, x := range unusedRules {
		if matchesKey(key, x.keys) && x.when(c) {
			return x.why
		}
	}
	return ""
}

// checkUnused warns about settings that have no effect, unless they already have an error.
func (c *Config) checkUnused(p *problems) {
	reported := map[string]bool{}
	for _, x := range p.list {
		reported[x.Key] = true
	}
	idle := c.unusedSettings()
	for _, key := range slices.Sorted(maps.Keys(idle)) {
		if why := idle[key]; why != "" && !reported[key] && c.sources[key].kind != "default" {
			c.reportWarning(p, key, "has no effect: %s", why)
		}
	}
}
