// Package strictjson decodes JSON written by this program, and rejects fields that only a newer
// version would understand.
package strictjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
)

// errTrailingData rejects data after the first value, which would otherwise be ignored.
var errTrailingData = errors.New("there is more than one JSON value")

// Decode decodes exactly one JSON value, optionally followed by white space. It rejects fields that
// v does not have, because ignoring one could break a guarantee that the writer relies on. The
// caller must limit the size of doc.
func Decode(doc []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(doc))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errTrailingData
	}
	return nil
}
