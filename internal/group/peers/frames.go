package peers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"repld/wal"
)

// PathFrames is the path from which a node that repairs its log fetches raw frames: GET
// ?lsn=&hash=&to=. The response starts after the frame that ends at (lsn, hash) and ends at LSN to.
const PathFrames = "/peer/v1/frames"

// FramesChunk is the number of bytes per write.
const FramesChunk = 256 << 10

// FramesIdle is how long the sender or the receiver may take for one FramesChunk (R12).
const FramesIdle = 10 * time.Second

// ServeFrames returns the handler for PathFrames, which serves durable frames from log. It checks
// no epoch, because the caller verifies the frames against its own log, and an equal LSN and hash
// imply an equal history.
func ServeFrames(log *wal.Log, logger *slog.Logger) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		from, to, err := parseFramesQuery(r.URL.Query())
		if err != nil {
			WriteError(w, http.StatusBadRequest, err)
			return
		}
		reader, err := framesAfter(log, from, to)
		if err != nil {
			WriteError(w, http.StatusConflict, err)
			return
		}
		defer reader.Close()
		out := http.NewResponseController(w)
		w.Header().Set("Content-Type", "application/octet-stream")
		for reader.Position().LSN < to && r.Context().Err() == nil {
			f, err := reader.TryNext()
			if err != nil || f == nil {
				logger.Warn("failed to send frames for a peer's log repair", "after", reader.Position(), "error", err)
				return // the reader notices that the frames end early
			}
			for b := f.Bytes; len(b) > 0; {
				n := min(len(b), FramesChunk)
				// The underlying session has its own timeout.
				_ = out.SetWriteDeadline(time.Now().Add(FramesIdle))
				if _, err := w.Write(b[:n]); err != nil {
					return
				}
				b = b[n:]
			}
		}
	}
}

func parseFramesQuery(q url.Values) (from wal.Position, to wal.LSN, err error) {
	lsn, err := strconv.ParseUint(q.Get("lsn"), 10, 64)
	if err != nil {
		return from, 0, fmt.Errorf("lsn: %w", err)
	}
	hash, err := strconv.ParseUint(q.Get("hash"), 16, 64)
	if err != nil {
		return from, 0, fmt.Errorf("hash: %w", err)
	}
	end, err := strconv.ParseUint(q.Get("to"), 10, 64)
	if err != nil {
		return from, 0, fmt.Errorf("to: %w", err)
	}
	return wal.Position{LSN: wal.LSN(lsn), Hash: wal.Hash(hash)}, wal.LSN(end), nil
}

// framesAfter returns a reader for the frames after from, which must be in the log.
func framesAfter(log *wal.Log, from wal.Position, to wal.LSN) (*wal.Reader, error) {
	if end := log.Durable(); end.LSN < to {
		return nil, fmt.Errorf("the log ends at LSN %d", end.LSN)
	}
	at, err := log.PositionAt(from.LSN)
	if err != nil {
		return nil, err
	}
	if at.LSN != from.LSN || at.Hash != from.Hash {
		return nil, fmt.Errorf("%w: the log has %s, not hash %s at LSN %d", wal.ErrDiverged, at, from.Hash, from.LSN)
	}
	return log.NewReader(from.LSN)
}

// FetchFrames fetches the frames between from and to from a peer. The stream fails if it stalls or
// is too slow.
func (p *Client) FetchFrames(ctx context.Context, peer string, from wal.Position, to wal.LSN) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	idle := time.AfterFunc(FramesIdle, func() { cancel(errors.New("timed out waiting for frames")) })
	query := url.Values{"lsn": {fmt.Sprint(uint64(from.LSN))}, "hash": {fmt.Sprintf("%x", uint64(from.Hash))}, "to": {fmt.Sprint(uint64(to))}}
	resp, err := p.Get(ctx, peer, PathFrames+"?"+query.Encode())
	if err != nil {
		idle.Stop()
		cancel(nil)
		return nil, err
	}
	return &FrameStream{ReadCloser: resp.Body, Idle: idle, Stop: func() { cancel(nil) }}, nil
}

// FrameStream is a response body whose idle timer is reset after every FramesChunk bytes.
type FrameStream struct {
	io.ReadCloser
	Idle *time.Timer
	read int // bytes since Idle was last reset
	Stop func()
}

// Read implements io.Reader.
func (s *FrameStream) Read(b []byte) (int, error) {
	n, err := s.ReadCloser.Read(b)
	if s.read += n; s.read >= FramesChunk {
		s.read = 0
		s.Idle.Reset(FramesIdle)
	}
	return n, err
}

// Close implements io.Closer.
func (s *FrameStream) Close() error {
	s.Idle.Stop()
	err := s.ReadCloser.Close()
	s.Stop()
	return err
}
