package archive

import (
	"context"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"
)

// rawReader reads an object as stored. It records the store's error, so that a failure such as a
// network error is not mistaken for damage.
type rawReader struct {
	io.Reader
	io.Closer
	err error // other than io.EOF
}

// Read implements io.Reader.
func (s *rawReader) Read(b []byte) (int, error) {
	n, err := s.Reader.Read(b)
	if err != nil && !errors.Is(err, io.EOF) {
		s.err = err
	}
	return n, err
}

// contentReader reads an object's decrypted content. It returns the store's errors, or ErrDamaged
// if decryption detects corruption.
type contentReader struct {
	*rawReader
	plain io.Reader
}

// Read implements io.Reader.
func (c *contentReader) Read(b []byte) (int, error) {
	n, err := c.plain.Read(b)
	switch {
	case err == nil || errors.Is(err, io.EOF) && c.err == nil:
		return n, err
	case c.err != nil:
		return n, c.err
	}
	return n, fmt.Errorf("%w: %w", ErrDamaged, err)
}

// get opens the named object for reading.
func (a *Archive) get(ctx context.Context, name string) (*contentReader, error) {
	r, err := a.store.Get(ctx, a.objectKey(name))
	if err != nil {
		return nil, err
	}
	c := &contentReader{rawReader: &rawReader{Reader: a.limiter.Reader(ctx, r), Closer: r}}
	c.plain = c.rawReader
	if a.keys == nil {
		return c, nil
	}
	if c.plain, err = age.Decrypt(c.rawReader, a.keys...); err == nil {
		return c, nil
	}
	if c.err != nil {
		err = c.err
	} else {
		err = fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return nil, errors.Join(fmt.Errorf("%s: %w", name, err), r.Close())
}
