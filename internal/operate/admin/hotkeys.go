package admin

import "time"

// Limits of a [HotKeysRequest].
const (
	minHotKeysDuration = 100 * time.Millisecond
	maxHotKeysDuration = 10 * time.Minute
	maxHotKeysTop      = 200
)

// HotKeysRequest asks Node (by default, the receiving node) to count the accesses to its keys.
type HotKeysRequest struct {
	Node     string        `json:"node,omitempty"`
	Duration time.Duration `json:"duration_ns"`
	Top      int           `json:"top"` // number of keys to list
}

// Validate returns an error if a value is out of range.
func (r HotKeysRequest) Validate() error {
	switch {
	case r.Duration < minHotKeysDuration || r.Duration > maxHotKeysDuration:
		return UsageErrorf("duration %v is not between %v and %v",
			r.Duration, minHotKeysDuration, maxHotKeysDuration)
	case r.Top < 1 || r.Top > maxHotKeysTop:
		return UsageErrorf("top %d is not between 1 and %d", r.Top, maxHotKeysTop)
	}
	return nil
}

// HotKeysResult lists the keys that were used most, in descending order.
type HotKeysResult struct {
	Seconds  float64  `json:"seconds"`
	Accesses int64    `json:"accesses"`  // to all keys
	MaxError int64    `json:"max_error"` // by how much a key's count may be too low
	Keys     []HotKey `json:"keys"`
}

// HotKey is the number of accesses to one key.
type HotKey struct {
	Group     string `json:"group"`
	Node      string `json:"node"`
	Database  int    `json:"database"`
	Name      string `json:"name"` // with the escapes of a Go string literal
	Truncated bool   `json:"truncated,omitempty"`
	Reads     int64  `json:"reads"`
	Writes    int64  `json:"writes"`
}
