package admin

import (
	"bufio"
	"encoding/binary"
	"io"
	"math"
)

// The size of an export is not known in advance. If the request has the parameter progress, the
// body is therefore progressMagic and a series of pieces, each with a big-endian header:
//
//	length uint32 · percent float32 · that many bytes of the file
const (
	progressParam = "progress"
	progressMagic = "PIECES"
	pieceHeader   = 8
)

// pieceWriter writes the pieces of an export.
type pieceWriter struct {
	to      io.Writer
	percent float64
}

// Write implements [io.Writer].
func (w *pieceWriter) Write(b []byte) (int, error) {
	var header [pieceHeader]byte
	binary.BigEndian.PutUint32(header[:], uint32(len(b))) // no value is that large
	binary.BigEndian.PutUint32(header[4:], math.Float32bits(float32(w.percent)))
	if _, err := w.to.Write(header[:]); err != nil {
		return 0, err
	}
	return w.to.Write(b)
}

// copyExport copies the file from the body of an export, whether or not that has pieces.
func copyExport(file io.Writer, body io.Reader, progress func(percent float64)) error {
	r := bufio.NewReader(body)
	if magic, _ := r.Peek(len(progressMagic)); progress == nil || string(magic) != progressMagic {
		_, err := io.Copy(file, r)
		return err
	}
	_, err := r.Discard(len(progressMagic))
	for buf := make([]byte, 256<<10); err == nil; {
		if _, err = io.ReadFull(r, buf[:pieceHeader]); err != nil {
			break
		}
		piece := &io.LimitedReader{R: r, N: int64(binary.BigEndian.Uint32(buf))}
		progress(float64(math.Float32frombits(binary.BigEndian.Uint32(buf[4:]))))
		if _, err = io.CopyBuffer(file, piece, buf); err == nil && piece.N > 0 {
			err = io.ErrUnexpectedEOF
		}
	}
	if err == io.EOF {
		return nil
	}
	return err
}
