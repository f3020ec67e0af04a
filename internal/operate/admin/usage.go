package admin

import (
	"cmp"
	"strings"
	"unicode"

	"repld/wal"
)

// Defaults and limits of a UsageRequest.
const (
	DefaultUsageTop        = 20
	DefaultUsageSeparators = ":"
	maxUsageTop            = 200
	maxUsageDepth          = 16
)

// UsageRequest asks Node (by default, the receiving node) to measure its keys.
type UsageRequest struct {
	Node       string `json:"node,omitempty"`
	Prefix     string `json:"prefix,omitempty"`     // only keys that begin with it
	Separators string `json:"separators,omitempty"` // ASCII characters that end a part of a key
	Depth      int    `json:"depth,omitempty"`      // parts after Prefix to group by; default 1
	Top        int    `json:"top,omitempty"`        // number of prefixes and keys to list
}

// Normalize fills in the defaults and validates the request.
func (r *UsageRequest) Normalize() error {
	r.Separators, r.Depth, r.Top = cmp.Or(r.Separators, DefaultUsageSeparators), cmp.Or(r.Depth, 1), cmp.Or(r.Top, DefaultUsageTop)
	switch {
	case r.Depth < 1 || r.Depth > maxUsageDepth:
		return UsageErrorf("depth %d is not between 1 and %d", r.Depth, maxUsageDepth)
	case r.Top < 1 || r.Top > maxUsageTop:
		return UsageErrorf("top %d is not between 1 and %d", r.Top, maxUsageTop)
	case strings.ContainsFunc(r.Separators, func(c rune) bool { return c > unicode.MaxASCII }):
		return UsageErrorf("separators %q are not all ASCII characters", r.Separators)
	}
	return nil
}

// UsageResult describes the keys of a node at one LSN. Lists begin with the largest entry.
type UsageResult struct {
	Node      string           `json:"node"`
	LSN       wal.LSN          `json:"lsn"`
	Disk      DiskUsage        `json:"disk"`
	SizeLimit *SizeLimitStatus `json:"size_limit,omitempty"`

	Total         UsageSum             `json:"total"`
	Types         map[string]*UsageSum `json:"types"`
	Prefixes      []UsageRow           `json:"prefixes"`
	OtherPrefixes UsageSum             `json:"other_prefixes"` // those that Prefixes omits
	LargestKeys   []UsageRow           `json:"largest_keys"`
}

// DiskUsage is the size of a node's files.
type DiskUsage struct {
	State       int64 `json:"state_bytes"`
	Log         int64 `json:"log_bytes"`
	Checkpoints int64 `json:"checkpoint_bytes"` // in addition to the state
	Free        int64 `json:"free_bytes"`
}

// UsageSum is the uncompressed size of some keys.
type UsageSum struct {
	Keys          int64 `json:"keys"`
	Bytes         int64 `json:"bytes"`
	ExpiringBytes int64 `json:"expiring_bytes"` // of the keys that have a TTL
}

// Add adds o to s.
func (s *UsageSum) Add(o UsageSum) {
	s.Keys, s.Bytes, s.ExpiringBytes = s.Keys+o.Keys, s.Bytes+o.Bytes, s.ExpiringBytes+o.ExpiringBytes
}

// UsageRow is one key, or the keys of one type that share a prefix.
type UsageRow struct {
	Database  int    `json:"database"`
	Name      string `json:"name"` // with the escapes of a Go string literal
	Truncated bool   `json:"truncated,omitempty"`
	Type      string `json:"type"`
	UsageSum
}

// SizeLimitStatus is the size limit that is in force, according to a node's state.
type SizeLimitStatus struct {
	Limit int64 `json:"limit_bytes"`
	Used  int64 `json:"used_bytes"`
	// Counting means that Used is incomplete, and that the limit is not enforced yet.
	Counting       bool     `json:"counting,omitempty"`
	EvictPolicy    string   `json:"evict_policy,omitempty"`
	EvictKeys      []string `json:"evict_keys,omitempty"`
	EvictDatabases []int    `json:"evict_databases,omitempty"`
	Evicted        uint64   `json:"evicted_keys"` // by this node since it started
}

// ShownName returns the name as a table has it.
func (r UsageRow) ShownName() string {
	if r.Truncated {
		return r.Name + "..."
	}
	return r.Name
}
