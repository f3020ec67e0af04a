package settings

import "strings"

// Reloadable reports whether the setting with this key can change without a restart.
func Reloadable(key string) bool {
	switch key {
	case "log.level", "client.max_clients", "client.idle_timeout",
		"limits.bulk_rate", "limits.script", "limits.size", "limits.processors",
		"client.password_file", "client.acl_file", "sentinel.password_file",
		"token.etcd.password_file":
		return true
	}
	return strings.HasPrefix(key, "hooks.") || strings.HasPrefix(key, "evict.")
}
