package protocol

import (
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/base/strictjson"
)

const maxStoredBytes = 16 << 20

// IsStored reports whether each node of a source keeps the last message of this kind in a file.
func (k Kind) IsStored() bool { return k == KindAttached || k == KindMoved || k == KindRetire }

// ReadStored returns the message in such a file, or nil if there is no file.
func ReadStored(files vfs.FS, path string) (*Request, error) {
	text, err := durable.ReadFile(files, path, maxStoredBytes)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	var message Request
	if err == nil {
		err = errors.Join(strictjson.Decode(text, &message), message.Validate())
	}
	if err == nil && !message.Kind.IsStored() {
		err = fmt.Errorf("unexpected message %s", message.Kind)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w. If this cluster has not moved, "+
			"remove the file and restart the node", path, err)
	}
	return &message, nil
}
