package psyncserver

import (
	"context"
	"io"
	"time"

	"repld/internal/redis/commands"
	"repld/internal/redis/rdb"
	"repld/internal/redis/resp"
)

// relay is [Hub.Serve] for the RDB file of the active.
func (h *Hub) relay(ctx context.Context, l *link, accepted func()) error {
	defer context.AfterFunc(ctx, func() { _ = l.conn.Close() })()
	mark := newID()
	out := &prefixedWriter{link: l, onFirst: accepted, prefix: "$EOF:" + mark + "\r\n"}
	if l.PSync {
		out.prefix = "+FULLRESYNC " + l.id + " 0\r\n" + out.prefix
	}
	var file rdb.Fingerprint
	err := h.Source.ExportOfActive(ctx, l.ReplConf, io.MultiWriter(out, &file))
	if err != nil && out.prefix != "" {
		return resp.Errorf("MASTERDOWN", "%s", commands.SingleLine(err.Error()))
	}
	if err == nil {
		if !l.FunctionsOnly {
			h.Source.Exported(file)
		}
		err = l.out.sendRaw(mark)
	}
	h.Logger.Info("relayed an RDB file of the active", "addr", l.Addr, "error", err)
	_ = l.conn.Close() // without the mark, the client knows that the file is incomplete
	return nil
}

// prefixedWriter leaves the connection untouched until there is data, so that it can still get an
// error reply.
type prefixedWriter struct {
	link    *link
	prefix  string // "" once it has been sent
	onFirst func() // called before the prefix is sent
}

// Write implements io.Writer.
func (w *prefixedWriter) Write(b []byte) (int, error) {
	if prefix := w.prefix; prefix != "" {
		w.prefix = ""
		w.onFirst()
		_ = w.link.conn.SetDeadline(time.Time{}) // clear the deadlines of a normal client
		if err := w.link.out.sendRaw(prefix); err != nil {
			return 0, err
		}
	}
	return w.link.out.w.Write(b)
}
