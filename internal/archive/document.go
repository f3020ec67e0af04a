package archive

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
)

// maxDocument limits a document that is read into memory. A backup manifest takes about 200 bytes
// per file.
const maxDocument = 64 << 20

// encodeChecksummed returns v as JSON, preceded by a line with its SHA-256 so that any corruption
// is detected.
func encodeChecksummed(v any) ([]byte, error) {
	body, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	body = append(body, '\n')
	sum := sha256.Sum256(body)
	return append([]byte(hex.EncodeToString(sum[:])+"\n"), body...), nil
}

// decodeChecksummed reads what encode wrote. Errors are ErrDamaged, or the reader's.
func decodeChecksummed(r io.Reader, into any) error {
	b, err := io.ReadAll(io.LimitReader(r, maxDocument+1))
	if err != nil {
		return err
	}
	head, body, ok := bytes.Cut(b, []byte{'\n'})
	sum := sha256.Sum256(body)
	if !ok || len(b) > maxDocument || string(head) != hex.EncodeToString(sum[:]) {
		return fmt.Errorf("%w: its checksum does not match", ErrDamaged)
	}
	if err := json.Unmarshal(body, into); err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return nil
}
