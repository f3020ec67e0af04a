package api

import (
	"context"
	"errors"
	"fmt"

	"repld/internal/operate/admin"
	"repld/wal"
)

// Contains implements admin.PathContains.
func (h *Handlers) Contains(ctx context.Context, req admin.ContainsRequest) (out admin.ContainsResult, err error) {
	committed, end := h.Commit.LSN(), req.Log.End
	if !h.Self.Active() {
		return out, &admin.Error{Code: admin.CodeNoActive, Message: h.Settings.Node + " is not the active"}
	}
	if out.Why, err = describeMissing(h.Store.Log, req.Log); out.Why != "" || err != nil {
		return out, err
	}
	if end.LSN > committed {
		return out, fmt.Errorf("LSN %d is not committed yet", end.LSN)
	}
	// A node that was seeded has the effects of earlier records, but cannot archive them (R26).
	if s := h.Archiver.Status(); s != nil && s.Archives && (s.Gap != 0 || s.Archived.LSN < min(end.LSN, h.Store.Log.Start().LSN)) {
		out.Why = "it may have records that the archive lacks; see replctl status"
		if s.Error == "" { // the archiver is about to find its position, or to close the gap
			return out, errors.New(out.Why)
		}
		return out, nil
	}
	// A deposed active would vouch for records that its successor has given up.
	return admin.ContainsResult{Contains: true}, h.Promoter.ConfirmActive(ctx)
}

// describeMissing returns why log may lack a record of another log with the history other, or "" if
// the hashes prove that it has them all (R9).
func describeMissing(log *wal.Log, other wal.Epochs) (why string, err error) {
	end := other.End
	at, err := log.PositionAt(end.LSN)
	trimmed := errors.Is(err, wal.ErrTrimmed)
	if at == end && err == nil || err != nil && !trimmed {
		return "", err
	}
	own, err := log.Epochs()
	switch common := other.Common(own); {
	case err != nil, trimmed && common >= end.LSN:
		return "", err
	case common > 0 && common < end.LSN:
		return fmt.Sprintf("the group lacks its records %d to %d", common+1, end.LSN), nil
	}
	return fmt.Sprintf("nothing proves that the group has its records up to LSN %d", end.LSN), nil
}
