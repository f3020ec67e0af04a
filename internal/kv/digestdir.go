package kv

import (
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// DigestDir returns the digest and the key count of a state that is not open. It reads at most rate
// bytes per second (0 means no limit). It returns the same errors as VerifyDir, but reads only the
// rows.
func DigestDir(ctx context.Context, fs vfs.FS, dir string, rate int64) (Digest, int64, error) {
	db, closeDB, err := openReadOnly(fs, dir)
	if err != nil {
		return Digest{}, 0, fmt.Errorf("digest: %w", err)
	}
	sys, err := readSystemState(db)
	d := newDigester(ctx, rate, nil)
	if err == nil {
		err = walkRows(db, d.add)
	}
	if err = errors.Join(err, closeDB()); err != nil {
		return Digest{}, 0, fmt.Errorf("digest state %s: %w", dir, err)
	}
	return d.sum(sys.pos), sys.totalKeys(), nil
}
