package replicate

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"
)

// The preface is exchanged on a fresh connection, before yamux:
//
//	"RPL" format u8 | length u16 LE | JSON | checksum
//
// The dialer sends its identity and the name it expects. The acceptor replies with its own identity
// or a refusal, and the dialer then accepts or refuses. The second and third messages include Run,
// ClusterID and History, and the acceptor sends a final acceptance or refusal.
//
// A preface is used before the connection has checksums, so it carries its own (W11): a line feed
// and the 64 bits of the JSON's xxhash64, lowest first, with a space for 0 and a tab for 1. The
// oldest releases send none and ignore white space, so they can still be refused with the reason.
// No single flipped bit of the length removes exactly these 65 bytes.
const (
	prefaceMagic = "RPL\x01"
	prefaceLimit = 4 << 10
)

// preface is a handshake message.
type preface struct {
	Version     int    `json:"version"`
	MinVersion  int    `json:"min_version"`
	Cluster     string `json:"cluster"`
	Node        string `json:"node"`
	To          string `json:"to"` // the node that the sender expects to reach
	Incarnation string `json:"incarnation"`
	Link        string `json:"link,omitempty"` // link kind; "" for a session
	Run         string `json:"run,omitempty"`  // ID of the sender's process run
	ClusterID   string `json:"cluster_id,omitempty"`
	History     string `json:"history,omitempty"` // see MeshOptions.History
	Code        string `json:"code,omitempty"`    // set in a refusal, which ends the connection
	Refuse      string `json:"refuse,omitempty"`
}

// Codes of a refused session.
const (
	RefuseVersion     = "version"
	RefuseCluster     = "cluster"
	RefuseNode        = "node"
	RefuseIncarnation = "incarnation"
	RefuseMalformed   = "malformed"
	RefuseCertificate = "certificate"
	RefuseRemoved     = "removed" // the node with that incarnation was removed from the cluster
	RefuseTwin        = "twin"    // another process with that incarnation is connected
)

// HandshakeError describes why this node or the peer refused a session. Both sides get the same
// message.
type HandshakeError struct {
	Code    string // one of the Refuse constants
	Message string
	Remote  bool // the other side refused
}

// Error returns the refusing side and the reason.
func (e *HandshakeError) Error() string {
	if e.Remote {
		return "peer refused the session: " + e.Message
	}
	return "session refused: " + e.Message
}

// Is matches ErrRefused.
func (e *HandshakeError) Is(target error) bool { return target == ErrRefused }

func handshakeErrorf(code, format string, args ...any) *HandshakeError {
	return &HandshakeError{Code: code, Message: fmt.Sprintf(format, args...)}
}

func prefaceSum(object []byte) []byte {
	sum, hash := []byte{'\n'}, xxhash.Sum64(object)
	for bit := range 64 {
		sum = append(sum, " \t"[hash>>bit&1])
	}
	return sum
}

func writePreface(w io.Writer, p preface) error {
	body, err := encodeJSON(p)
	if err != nil {
		return err
	}
	if body = append(body, prefaceSum(body)...); len(body) > prefaceLimit {
		return fmt.Errorf("preface of %d bytes is above the limit of %d", len(body), prefaceLimit)
	}
	b := binary.LittleEndian.AppendUint16([]byte(prefaceMagic), uint16(len(body)))
	_, err = w.Write(append(b, body...))
	return err
}

// readPreface reads one preface. Errors that the other side's bytes cause are *HandshakeError.
func readPreface(r io.Reader) (preface, error) {
	var h [len(prefaceMagic) + 2]byte
	if _, err := io.ReadFull(r, h[:]); err != nil {
		return preface{}, err
	}
	if string(h[:len(prefaceMagic)]) != prefaceMagic {
		return preface{}, handshakeErrorf(RefuseMalformed, "not a repld peer: first bytes are %x", h[:len(prefaceMagic)])
	}
	n := binary.LittleEndian.Uint16(h[len(prefaceMagic):])
	if n > prefaceLimit {
		return preface{}, handshakeErrorf(RefuseMalformed, "preface of %d bytes is above the limit of %d", n, prefaceLimit)
	}
	b := make([]byte, n)
	if _, err := io.ReadFull(r, b); err != nil {
		return preface{}, err
	}
	if end := bytes.LastIndexByte(b, '}') + 1; end < len(b) && !bytes.Equal(b[end:], prefaceSum(b[:end])) {
		return preface{}, handshakeErrorf(RefuseMalformed, "preface does not match its checksum: the data was corrupted in transit")
	}
	p, err := decodeJSON[preface](b)
	if err == nil {
		err = p.check()
	}
	if err != nil {
		return preface{}, handshakeErrorf(RefuseMalformed, "%v", err)
	}
	return p, nil
}

func (p preface) check() error {
	if p.Code != "" {
		if len(p.Refuse) > 1024 || checkNames(p.Code) != nil {
			return errors.New("malformed refusal")
		}
		return nil
	}
	if err := checkNames(p.Cluster, p.Node, p.To); err != nil {
		return err
	}
	if b, err := hex.DecodeString(p.Incarnation); err != nil || len(b) != 16 {
		return fmt.Errorf("incarnation %q is not 32 hex digits", p.Incarnation)
	}
	if p.Link != "" {
		if err := checkNames(p.Link); err != nil {
			return err
		}
	}
	if len(p.Run) > maxName || len(p.ClusterID) > maxName {
		return errors.New("run or cluster id is too long")
	}
	if p.Version < 1 || p.MinVersion < 1 || p.MinVersion > p.Version {
		return fmt.Errorf("invalid protocol version range %d to %d", p.MinVersion, p.Version)
	}
	return nil
}
