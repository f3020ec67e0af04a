package archive

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"time"
)

// IsRefused reports whether a store has rejected a call because of a lock or a missing permission.
// Stores do not tell the two apart reliably.
func IsRefused(err error) bool { return errors.Is(err, fs.ErrPermission) }

// refusedError is a rejection by a bucket. Like one by a file system, it is [fs.ErrPermission].
type refusedError struct{ error }

func (e refusedError) Unwrap() []error { return []error{e.error, fs.ErrPermission} }

// putOnce is like [Archive.put], but also succeeds if a locked store has that content already, from
// another node or from a request whose response was lost.
func (a *Archive) putOnce(ctx context.Context, name string, parts ...[]byte) error {
	readers := make([]io.Reader, len(parts))
	size := int64(0)
	for i, part := range parts {
		readers[i] = bytes.NewReader(part)
		size += int64(len(part))
	}
	err := a.put(ctx, name, io.MultiReader(readers...), size)
	if IsRefused(err) && a.hasContent(ctx, name, parts) {
		return nil
	}
	return err
}

func (a *Archive) hasContent(ctx context.Context, name string, parts [][]byte) bool {
	r, err := a.get(ctx, name)
	if err != nil {
		return false
	}
	defer r.Close()
	have, want := a.hasher(), a.hasher()
	for _, part := range parts {
		want.Write(part)
	}
	_, err = io.Copy(have, r)
	return err == nil && hexSum(have) == hexSum(want)
}

// ensureEmpty writes an empty object, or finds that a locked store has it already.
func (a *Archive) ensureEmpty(ctx context.Context, name string) error {
	err := a.putPlain(ctx, name, nil)
	if IsRefused(err) {
		if _, statErr := a.store.Stat(ctx, a.objectKey(name)); statErr == nil {
			return nil
		}
	}
	return err
}

// putPlain writes an object that is never encrypted.
func (a *Archive) putPlain(ctx context.Context, name string, content []byte) error {
	return a.store.Put(ctx, a.objectKey(name), bytes.NewReader(content), int64(len(content)))
}

// renewalRetry is how long [Archive.renewPlain] waits after a refusal.
const renewalRetry = time.Hour

// renewPlain rewrites about.json or a label if it is old. A refusal is no error: readers need
// neither, and the next upload replaces one that a lifecycle rule has deleted.
func (a *Archive) renewPlain(ctx context.Context, name string, i ObjectInfo, content []byte) error {
	if !i.needsRenewal(time.Now()) {
		return nil
	}
	if at, ok := a.refusedRenewals.Load(name); ok && time.Since(at.(time.Time)) < renewalRetry {
		return nil
	}
	err := a.putPlain(ctx, name, content)
	if IsRefused(err) {
		a.refusedRenewals.Store(name, time.Now())
		return nil
	}
	return err
}
