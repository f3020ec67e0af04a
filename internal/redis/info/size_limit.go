package info

import (
	"strconv"
	"strings"
)

// writeSizeLimit writes the size limit, if there is one.
func (t *replyBuilder) writeSizeLimit() {
	if t.st.Size == nil {
		return
	}
	size := t.st.Size()
	if !size.Limit.IsSet() {
		return
	}
	var patterns, databases []string
	for _, p := range size.Limit.Keys {
		patterns = append(patterns, strconv.Quote(p))
	}
	for _, db := range size.Limit.Databases {
		databases = append(databases, strconv.Itoa(db))
	}
	t.linef("size_limit_bytes:%d", size.Limit.Bytes)
	t.linef("size_used_bytes:%d", size.Bytes)
	t.linef("size_counting:%d", oneIf(!size.Complete()))
	t.linef("evict_policy:%s", size.Limit.Policy)
	t.linef("evict_keys:%s", strings.Join(patterns, " "))
	t.linef("evict_databases:%s", strings.Join(databases, " "))
}
