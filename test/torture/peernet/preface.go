package peernet

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"io"
)

// These constants and preface follow the handshake of package replicate.
const (
	prefaceMagic = "RPL\x01"
	joinLink     = "join"
)

// preface holds the fields of a handshake message that a relay needs.
type preface struct {
	Node string `json:"node"`
	Link string `json:"link"`
	Code string `json:"code"` // set in a refusal
}

// readPreface reads to the end of the first preface, which may follow the name of a group. It also
// returns the bytes that it consumed.
func readPreface(r io.Reader) (p preface, consumed []byte, err error) {
	var seen bytes.Buffer
	r = io.TeeReader(r, &seen)
	for one := make([]byte, 1); !bytes.HasSuffix(seen.Bytes(), []byte(prefaceMagic)); {
		if _, err := io.ReadFull(r, one); err != nil {
			return p, nil, err
		}
	}
	var size uint16
	if err := binary.Read(r, binary.LittleEndian, &size); err != nil {
		return p, nil, err
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(r, body); err != nil {
		return p, nil, err
	}
	err = json.Unmarshal(body, &p)
	return p, seen.Bytes(), err
}
