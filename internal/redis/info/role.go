package info

import (
	"repld/internal/redis/backend"
	"repld/internal/redis/resp"
)

// WriteRoleReply writes the reply to ROLE. The active is reported as "master", with its committed
// LSN and its standbys, and a standby as "slave". LSNs replace the replication offsets of Redis.
func WriteRoleReply(w *resp.Writer, st *backend.Status) error {
	if st.Role == backend.RoleActive {
		w.Array(3)
		w.BulkString("master")
		w.Int(int64(st.Committed))
		w.Array(len(st.Standbys))
		for _, b := range st.Standbys {
			w.Array(3)
			w.BulkString(b.Host)
			w.BulkInt(int64(b.Port))
			w.BulkInt(int64(b.Durable))
		}
		return nil
	}
	w.Array(5)
	w.BulkString("slave")
	w.BulkString(st.ActiveHost)
	w.Int(int64(st.ActivePort))
	if st.Link == "" {
		w.BulkString(string(backend.LinkConnect))
	} else {
		w.BulkString(string(st.Link))
	}
	w.Int(int64(st.Durable))
	return nil
}
