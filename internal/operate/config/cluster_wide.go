package config

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"strings"

	"repld/internal/operate/doctor"
)

// clusterWideKeys lists the settings that must match on all nodes, so that a failover changes only
// which node is active.
var clusterWideKeys = []string{
	"insecure", "sync.k", "sync.members", "sync.policy", "sync.shrink_after",
	"token.store", "token.shared", "token.etcd.endpoints", "token.etcd.prefix",
	"client.insecure", "client.max_bulk", "client.reads", "client.events", "client.replicated_users",
	"sentinel.name", "limits.commit_timeout", "heartbeat.proxied", "client.remove_copied_users",
	"heartbeat.interval", "heartbeat.suspect", "failover.mode", "failover.lease", "failover.preferred", "failover.take_back",
	"failover.max_loss_records", "failover.max_loss_bytes", "failover.max_loss_time", "archive.url",
	"limits.size", "evict.policy", "evict.keys", "evict.databases", "failover.slow_after",
}

// ClusterWideSettings returns, by key, the settings that must match on all nodes. Secrets are
// replaced by fingerprints. Settings that are unused on this node are omitted.
func (c *Config) ClusterWideSettings() map[string]string {
	out := map[string]string{}
	for _, f := range fields(c) {
		if !slices.Contains(clusterWideKeys, f.Key) || c.unusedReason(f.Key) != "" || f.Key == "sync.members" && c.sources[f.Key].kind == "default" {
			continue
		}
		n := f.yamlNode()
		if n == nil {
			out[f.Key] = ""
			continue
		}
		out[f.Key] = n.Value
		for _, item := range n.Content {
			out[f.Key] = strings.TrimPrefix(out[f.Key]+","+item.Value, ",")
		}
	}
	for _, p := range c.Peers {
		text := strings.Join(p.addrs(), ", ")
		for _, x := range [][2]string{{"clients", p.Client}, {"heartbeats", p.Heartbeat}, {"role", string(p.Role)}} {
			if x[1] != "" && x[1] != string(RoleData) {
				text += " (" + x[0] + " " + x[1] + ")"
			}
		}
		out[doctor.PeerSetting+p.Name] = text
	}
	if c.Role != RoleWitness {
		key, _ := os.ReadFile(c.Archive.KeyFile) // a missing file is reported where the key is used
		out["slots"] = c.Slots
		out["archive.key_file"] = c.fingerprint("archive.key_file", string(key))
		out["client.password_file"], out["client.acl_file"] = c.LoginFingerprints()
	}
	return out
}

// LoginFingerprints returns the fingerprints of the client password and the users, "" for none.
func (c *Config) LoginFingerprints() (password, users string) {
	return c.fingerprint("client.password_file", string(c.Client.Password)),
		c.fingerprint("client.acl_file", normalizeACL(string(c.Client.ACL)))
}

// fingerprint returns a hash for comparing secrets. It has only 16 bits, too few to be useful for
// guessing a password.
func (c *Config) fingerprint(key, secret string) string {
	if secret == "" {
		return ""
	}
	h := hmac.New(sha256.New, []byte(c.Cluster+"\x00"+key))
	h.Write([]byte(secret)) // never fails
	return fmt.Sprintf("%s%x", doctor.SecretSetting, h.Sum(nil)[:2])
}

// normalizeACL returns the sorted lines of an ACL file without comments and extra white space.
func normalizeACL(text string) string {
	var lines []string
	for line := range strings.Lines(text) {
		if line = strings.Join(strings.Fields(line), " "); line != "" && !strings.HasPrefix(line, "#") {
			lines = append(lines, line)
		}
	}
	if lines == nil && text != "" {
		return "#" // unlike no file, one without users requires a login
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}
