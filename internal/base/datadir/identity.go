package datadir

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
)

// Identity records the owner of a data directory. It is written once, when the directory is new.
// The incarnation is lost with the directory, so a node with an empty disk cannot be mistaken for
// its previous incarnation (R11).
type Identity struct {
	Format      int       `json:"format"`
	Cluster     string    `json:"cluster"`
	Node        string    `json:"node"`
	Incarnation string    `json:"incarnation"` // 32 hex digits
	Created     time.Time `json:"created"`
}

// The identity file has two identical slots, so that it survives one corrupt sector (D11). A slot
// consists of a length (4 bytes, little endian), JSON, zero padding, and the xxhash64 of all that
// (8 bytes).
const (
	identityFormat = 1
	identitySlot   = 1024
)

// ErrIdentity means that the directory belongs to another node or cluster, or that its identity
// file is unreadable.
var ErrIdentity = errors.New("identity")

func identityPath(fs vfs.FS, dir string) string { return fs.PathJoin(dir, IdentityFile) }

// OpenIdentity reads the identity of a data directory. For a fresh directory it generates one,
// which the caller must write after the epoch file is durable. A crash then leaves either a
// directory that is still fresh, or a node that has its epoch file (R3, R11).
func OpenIdentity(fs vfs.FS, dir, cluster, node string, now time.Time) (id Identity, fresh bool, err error) {
	path := identityPath(fs, dir)
	f, err := fs.Open(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return Identity{}, false, fmt.Errorf("open %s: %w", path, err)
	}
	if err != nil {
		id, err = NewIdentity(cluster, node, now)
		return id, true, err
	}
	defer f.Close()
	raw, err := io.ReadAll(io.LimitReader(f, 2*identitySlot))
	if err != nil {
		return Identity{}, false, fmt.Errorf("read %s: %w", path, err)
	}
	id, err = decodeIdentity(raw)
	if err != nil {
		return Identity{}, false, fmt.Errorf("%s: %w", path, err)
	}
	if id.Cluster != cluster || id.Node != node {
		return Identity{}, false, fmt.Errorf("%w: %s belongs to node %q of cluster %q, not to node %q of cluster %q: check the data directory in the configuration",
			ErrIdentity, dir, id.Node, id.Cluster, node, cluster)
	}
	return id, false, nil
}

// ReadIdentity returns the identity of a directory. It modifies nothing.
func ReadIdentity(fs vfs.FS, dir string) (Identity, error) {
	id, _, err := readIdentityFile(fs, identityPath(fs, dir))
	return id, err
}

func readIdentityFile(fs vfs.FS, path string) (id Identity, raw []byte, err error) {
	f, err := fs.Open(path)
	if err != nil {
		return id, nil, err
	}
	defer f.Close()
	if raw, err = io.ReadAll(io.LimitReader(f, 2*identitySlot+1)); err != nil {
		return id, nil, fmt.Errorf("read %s: %w", path, err)
	}
	if id, err = decodeIdentity(raw); err != nil {
		return id, nil, fmt.Errorf("%s: %w", path, err)
	}
	return id, raw, nil
}

// CheckIdentity verifies both copies in the identity file and returns a description of the owner.
// It modifies nothing.
func CheckIdentity(fs vfs.FS, dir string) (string, error) {
	path := identityPath(fs, dir)
	id, raw, err := readIdentityFile(fs, path)
	if err != nil {
		return "", err
	}
	if want, err := encodeIdentity(id); err != nil || !bytes.Equal(raw, want) {
		return "", fmt.Errorf("%s: %w: one of the two copies is damaged, the other one is used", path, ErrIdentity)
	}
	return fmt.Sprintf("node %s of cluster %s, incarnation %s, since %s", id.Node, id.Cluster, id.Incarnation, id.Created.Format(time.RFC3339)), nil
}

// NewIdentity returns an identity with a new random incarnation.
func NewIdentity(cluster, node string, now time.Time) (Identity, error) {
	var inc [16]byte
	if _, err := rand.Read(inc[:]); err != nil {
		return Identity{}, err
	}
	return Identity{Format: identityFormat, Cluster: cluster, Node: node, Incarnation: hex.EncodeToString(inc[:]), Created: now.UTC().Truncate(time.Second)}, nil
}

// IncarnationBytes returns the incarnation's bytes.
func (id Identity) IncarnationBytes() (inc [16]byte) {
	b, err := hex.DecodeString(id.Incarnation)
	if err != nil || len(b) != len(inc) {
		panic("node: identity was not validated")
	}
	copy(inc[:], b)
	return inc
}

func encodeIdentity(id Identity) ([]byte, error) {
	text, err := json.Marshal(id)
	if err != nil {
		return nil, err
	}
	if len(text) > identitySlot-12 {
		return nil, fmt.Errorf("%w: %d bytes do not fit the slot", ErrIdentity, len(text))
	}
	slot := make([]byte, identitySlot)
	binary.LittleEndian.PutUint32(slot, uint32(len(text)))
	copy(slot[4:], text)
	binary.LittleEndian.PutUint64(slot[identitySlot-8:], xxhash.Sum64(slot[:identitySlot-8]))
	return bytes.Repeat(slot, 2), nil
}

// decodeIdentity decodes the first slot that has a valid checksum.
func decodeIdentity(raw []byte) (Identity, error) {
	for ; len(raw) >= identitySlot; raw = raw[identitySlot:] {
		slot := raw[:identitySlot]
		n := binary.LittleEndian.Uint32(slot)
		if xxhash.Sum64(slot[:identitySlot-8]) != binary.LittleEndian.Uint64(slot[identitySlot-8:]) || n > identitySlot-12 {
			continue
		}
		var id Identity
		if err := json.Unmarshal(slot[4:4+n], &id); err != nil {
			return Identity{}, fmt.Errorf("%w: %v", ErrIdentity, err)
		}
		if id.Format != identityFormat {
			return Identity{}, fmt.Errorf("%w: format %d is not supported; this version supports format %d", ErrIdentity, id.Format, identityFormat)
		}
		if b, err := hex.DecodeString(id.Incarnation); err != nil || len(b) != 16 {
			return Identity{}, fmt.Errorf("%w: incarnation %q", ErrIdentity, id.Incarnation)
		}
		return id, nil
	}
	return Identity{}, fmt.Errorf("%w: both copies in the file are corrupt; move the directory away, and "+
		"start with an empty one, which a peer or replctl restore fills", ErrIdentity)
}

// WriteIdentity writes the identity file atomically and durably.
func WriteIdentity(fs vfs.FS, dir string, id Identity) error {
	path := identityPath(fs, dir)
	raw, err := encodeIdentity(id)
	if err != nil {
		return err
	}
	return durable.ReplaceFile(fs, path, raw)
}
