package archive

import (
	"context"
	"errors"
	"io"
	"time"
)

var errReadOnly error = refusedError{errors.New("the archive is opened only for reading")}

// readOnlyStore refuses every change.
type readOnlyStore struct{ Store }

func (readOnlyStore) Put(context.Context, string, io.Reader, int64) error { return errReadOnly }
func (readOnlyStore) Renew(context.Context, string) error                 { return errReadOnly }
func (readOnlyStore) Delete(context.Context, string) error                { return errReadOnly }

func (readOnlyStore) RemovePartialUploads(context.Context, string, time.Time) error {
	return errReadOnly
}

func isReadOnly(s Store) bool {
	_, ok := s.(readOnlyStore)
	return ok
}
