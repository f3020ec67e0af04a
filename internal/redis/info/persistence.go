package info

import (
	"fmt"
	"strings"
	"time"

	"repld/internal/redis/saves"
)

func (t *replyBuilder) persistence() {
	status := saves.Status{LastSave: t.Started, AppendOnly: true} // each write is on disk at once
	if t.Saves != nil {
		status = t.Saves.Status()
	}
	t.linef("# Persistence")
	t.linef("loading:%d", oneIf(t.details().Loading))
	t.linef("async_loading:0")
	t.writeSaves(status)
	t.linef("aof_last_write_status:%s", errIf(t.details().DiskFull))
	t.linef("aof_current_size:%d", t.st.LogBytes)
}

func (t *replyBuilder) writeSaves(s saves.Status) {
	last, current := -1, -1
	if s.Took > 0 {
		last = int(s.Took.Seconds())
	}
	if !s.Began.IsZero() {
		current = int(time.Since(s.Began).Seconds())
	}
	t.linef("rdb_changes_since_last_save:%d", s.Changes)
	t.linef("rdb_bgsave_in_progress:%d", oneIf(s.InProgress))
	t.linef("rdb_last_save_time:%d", s.LastSave.Unix())
	t.linef("rdb_last_bgsave_time_sec:%d", last)
	t.linef("rdb_current_bgsave_time_sec:%d", current)
	t.linef("rdb_last_bgsave_status:%s", errIf(s.Failed))
	t.linef("rdb_saves:%d", s.Saves)
	t.linef("aof_enabled:%d", oneIf(s.AppendOnly))
	t.linef("aof_rewrite_in_progress:%d", oneIf(s.Rewriting))
	t.linef("aof_rewrite_scheduled:0")
	t.linef("aof_last_bgrewrite_status:%s", errIf(s.AOFFailed))
}

func errIf(failed bool) string {
	if failed {
		return "err"
	}
	return "ok"
}

// WithOwnSaves returns another node's encoded reply to INFO with the saves of this one, whose files
// the client copies.
func WithOwnSaves(reply []byte, s saves.Status) []byte {
	_, text, _ := strings.Cut(string(reply), "\r\n")
	from := strings.Index(text, "\nrdb_changes_since_last_save:")
	to := strings.Index(text, "\naof_last_write_status:")
	if from < 0 || to < from {
		return reply
	}
	var own replyBuilder
	own.writeSaves(s)
	text = text[:from+1] + string(own.text) + text[to+1:]
	return fmt.Appendf(nil, "%c%d\r\n%s", reply[0], len(text)-len("\r\n"), text)
}
