package config

import (
	"slices"
	"strings"

	"repld/internal/operate/settings"
)

const (
	databases = 16
	// minSizeLimit catches a forgotten unit, which would evict the whole cache.
	minSizeLimit = settings.Size(64 << 10)
)

func (c *Config) checkEviction(p *problems) {
	if size := c.Limits.Size; size != 0 && size < minSizeLimit {
		c.reportError(p, "limits.size", "%v is less than %v", size, minSizeLimit)
	}
	for _, db := range c.Evict.Databases {
		if db < 0 || db >= databases {
			c.reportError(p, "evict.databases", "%d is not between 0 and %d", db, databases-1)
		}
	}
	policies := []string{"allkeys-lru", "volatile-lru", "volatile-ttl", "noeviction"}
	policy := c.Evict.Policy
	if policy != "" && !slices.Contains(policies, policy) {
		c.reportError(p, "evict.policy", "%q is not one of: %s",
			policy, strings.Join(policies, ", "))
	}
	if policy == "noeviction" && len(c.Evict.Keys)+len(c.Evict.Databases) > 0 {
		c.reportError(p, "evict.policy", "noeviction contradicts evict.keys and evict.databases")
	}
	if policy == "" && slices.Contains(c.Evict.Keys, "*") && len(c.Evict.Databases) == 0 {
		c.reportWarning(p, "evict.keys", `"*" also selects locks, which expire soonest and are evicted first: name the keys of the cache, such as "cache:*"`)
	}
}
