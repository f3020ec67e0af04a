package archiving

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
)

const (
	// shipHistory is a file with one line: the id of the history that this copy was made from. The
	// line is empty, or the file missing, while the id is not known.
	shipHistory      = datadir.ShipHistory
	shipHistoryBytes = 128
)

func (s *Shipper) recordSource(id string) error {
	return durable.ReplaceFile(s.o.FS, s.o.Store.Path(shipHistory), []byte(id+"\n"))
}

// checkSource refuses an archive of another history than this copy's (R23), and one that ends
// before the copy does. Either could otherwise pass for the archive of an idle cluster.
func (s *Shipper) checkSource(ctx context.Context, ar *archive.Archive, chunks []archive.Chunk) error {
	line, err := durable.ReadFile(s.o.FS, s.o.Store.Path(shipHistory), shipHistoryBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	source := strings.TrimSpace(string(line))
	id, err := ar.MatchHistoryID(ctx, source)
	if err != nil {
		return err
	}
	end, all := s.o.Store.Log.End(), archivedPositions(chunks, nil)
	if end.Ahead(newestPosition(all)) { // a backup can be ahead of the archived log
		backups, unread := ar.Backups(ctx)
		all = archivedPositions(chunks, backups)
		if last := newestPosition(all); end.Ahead(last) {
			return cmp.Or(unread, fmt.Errorf("%w, or has lost records: it ends at %s, and this copy at %s", archive.ErrForeign, last, end))
		}
		if len(backups) > 0 && backups[0].Position.Ahead(end) { // the log between has expired
			return cmp.Or(unread, fmt.Errorf("%w: this copy ends at %s, and the oldest backup is at %s",
				archive.ErrGap, end, backups[0].Position))
		}
	}
	if source == "" && id != "" && slices.ContainsFunc(all, s.o.Store.OnLocalLog) {
		return s.recordSource(id)
	}
	return nil
}
