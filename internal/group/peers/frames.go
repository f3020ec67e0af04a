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

// PathFrames is the call by which a node that repairs its log gets frames, byte for byte: GET ?lsn=&hash=&to=.
// They follow the frame that ends at (lsn, hash), and end with LSN to.
const PathFrames = "/peer/v1/frames"

// FramesChunk is what is written at once.
const FramesChunk = 256 << 10

// FramesIdle is how long the source of frames, or their reader, may take for framesChunk (R12).
const FramesIdle = 10 * time.Second

// ServeFrames answers peerFrames from a durable log. Whoever asks checks the frames against what its own log says, so no epoch is asked for: equal
// (LSN, hash) is equal history.
func ServeFrames(log *wal.Log, logger *slog.Logger) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		from, to, err := framesQuery(r.URL.Query())
		if err != nil {
			Fail(w, http.StatusBadRequest, err)
			return
		}
		reader, err := framesAfter(log, from, to)
		if err != nil {
			Fail(w, http.StatusConflict, err)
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
				_ = out.SetWriteDeadline(time.Now().Add(FramesIdle)) // the session below has a bound of its own
				if _, err := w.Write(b[:n]); err != nil {
					return
				}
				b = b[n:]
			}
		}
	}
}

func framesQuery(q url.Values) (from wal.Position, to wal.LSN, err error) {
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

// framesAfter opens the log behind a position that it has.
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

// Frames asks a peer for the frames between from and to. The stream ends with an error when it stands still, or drips.
func (p *Others) Frames(ctx context.Context, peer string, from wal.Position, to wal.LSN) (io.ReadCloser, error) {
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

// FrameStream is the body of an answer; each framesChunk that was read puts off the end.
type FrameStream struct {
	io.ReadCloser
	Idle *time.Timer
	read int // since idle was reset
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
