package kv

import (
	"crypto/sha1"
	"fmt"
	"slices"

	"repld/internal/kv/layout"
)

// Redis identifies scripts by SHA-1

// Function libraries are part of the state, like scripts:
//
//	07 'f' library  -> uvarint 0 · source
//	07 'c' function -> uvarint 0 · sha1(20 bytes) of that source · library
//
// The second row is an index by lower-case function name, so that a call need not search all
// libraries.

// Libraries provides read access to function libraries. View and Txn implement it.
type Libraries interface {
	// Function returns the library that defines a function, and the SHA-1 of its source. ok is
	// false if there is none. name must be lower-case. library is valid until the next call.
	Function(name string) (library []byte, sha [layout.SHABytes]byte, ok bool, err error)
	// Library returns the source of a library. It is valid until the next call.
	Library(name string) (source []byte, ok bool, err error)
	// EachLibrary calls fn for each library in name order. The arguments are valid only during the
	// call.
	EachLibrary(fn func(name, source []byte) error) error
}

var (
	_ Libraries = (*Txn)(nil)
	_ Libraries = (*ReadView)(nil)
)

func sourceSHA(source []byte) [layout.SHABytes]byte { return sha1.Sum(source) }

// rowGetter returns the value of a row. The value is valid until the next call.
type rowGetter func(row []byte) (value []byte, ok bool, err error)

func (get rowGetter) function(name string) (library []byte, sha [layout.SHABytes]byte, ok bool, err error) {
	row := layout.FunctionRow(name)
	value, ok, err := get(row)
	if !ok || err != nil {
		return nil, sha, false, err
	}
	if err := (layout.Operation{Kind: layout.KindSet, Key: row, Value: value}).CheckLibrary(); err != nil {
		return nil, sha, false, fmt.Errorf("function %s: %w: %w", name, ErrCorrupt, err)
	}
	return value[1+layout.SHABytes:], [layout.SHABytes]byte(value[1:]), true, nil
}

func (get rowGetter) loadLibrary(name string) (source []byte, ok bool, err error) {
	value, ok, err := get(layout.LibraryRow(name))
	if !ok || err != nil {
		return nil, false, err
	}
	source, err = librarySource(name, value)
	return source, err == nil, err
}

func librarySource(name string, value []byte) ([]byte, error) {
	if err := (layout.Operation{Kind: layout.KindSet, Key: layout.LibraryRow(name), Value: value}).CheckLibrary(); err != nil {
		return nil, fmt.Errorf("library %s: %w: %w", name, ErrCorrupt, err)
	}
	return value[1:], nil
}

// Function implements Libraries.
func (v *ReadView) Function(name string) (library []byte, sha [layout.SHABytes]byte, ok bool, err error) {
	return rowGetter(v.getRaw).function(name)
}

// Function implements Libraries.
func (t *Txn) Function(name string) (library []byte, sha [layout.SHABytes]byte, ok bool, err error) {
	return rowGetter(t.getRaw).function(name)
}

// Library implements Libraries.
func (v *ReadView) Library(name string) (source []byte, ok bool, err error) {
	return rowGetter(v.getRaw).loadLibrary(name)
}

// Library implements Libraries.
func (t *Txn) Library(name string) (source []byte, ok bool, err error) {
	return rowGetter(t.getRaw).loadLibrary(name)
}

// EachLibrary implements Libraries.
func (v *ReadView) EachLibrary(fn func(name, source []byte) error) error {
	if v.err != nil {
		return v.err
	}
	return eachLibrary(v.scan(scriptSectionRange('f'), 2), fn)
}

// EachLibrary implements Libraries.
func (t *Txn) EachLibrary(fn func(name, source []byte) error) error {
	it := t.scanRaw(scriptSectionRange('f'))
	it.prefixLen = 2
	return eachLibrary(it, fn)
}

func eachLibrary(it *RowIterator, fn func(name, source []byte) error) error {
	for it.Next() {
		source, err := librarySource(string(it.Name()), it.Value())
		if err == nil {
			err = fn(it.Name(), source)
		}
		if err != nil {
			_ = it.Close() // err takes precedence
			return err
		}
	}
	return it.Close()
}

// SetLibrary stores a library, replacing any library of the same name. functions holds the
// lower-case names of its functions.
func (t *Txn) SetLibrary(name string, source []byte, functions []string) error {
	if err := t.DeleteLibrary(name); err != nil {
		return err
	}
	t.libraries = true
	sha := sourceSHA(source)
	for _, f := range functions {
		if err := t.setRaw(layout.FunctionRow(f), append(append([]byte{0}, sha[:]...), name...)); err != nil {
			return err
		}
	}
	return t.setRaw(layout.LibraryRow(name), append([]byte{0}, source...))
}

// DeleteLibrary removes a library and its functions, if it exists.
func (t *Txn) DeleteLibrary(name string) error {
	if _, ok, err := t.Library(name); !ok || err != nil {
		return err
	}
	if err := t.deleteScriptRows('c', func(_, value []byte) bool { return string(value[min(1+layout.SHABytes, len(value)):]) == name }); err != nil {
		return err
	}
	return t.deleteRaw(layout.LibraryRow(name))
}

// DeleteLibraryOf is like DeleteLibrary for a caller that knows the lower-case names of the
// library's functions. It does not read those of other libraries.
func (t *Txn) DeleteLibraryOf(name string, functions []string) error {
	t.libraries = true
	for _, f := range functions {
		if err := t.deleteRaw(layout.FunctionRow(f)); err != nil {
			return err
		}
	}
	return t.deleteRaw(layout.LibraryRow(name))
}

// DropLibraries removes all libraries.
func (t *Txn) DropLibraries() error {
	t.libraries = true
	all := func(_, _ []byte) bool { return true }
	if err := t.deleteScriptRows('c', all); err != nil {
		return err
	}
	return t.deleteScriptRows('f', all)
}

// deleteScriptRows deletes each row of the given section for which the predicate returns true.
func (t *Txn) deleteScriptRows(section byte, match func(row, value []byte) bool) error {
	var rows [][]byte
	it := t.scanRaw(scriptSectionRange(section))
	for it.Next() {
		if match(it.key, it.Value()) {
			rows = append(rows, slices.Clone(it.key))
		}
	}
	if err := it.Close(); err != nil {
		return t.fail(fmt.Errorf("scripts: %w", err))
	}
	for _, row := range rows {
		if err := t.deleteRaw(row); err != nil {
			return err
		}
	}
	return nil
}

// scriptSectionRange returns the range of one section of the RowScript class.
func scriptSectionRange(section byte) rowRange {
	return rowRange{from: []byte{byte(layout.RowScript), section}, to: []byte{byte(layout.RowScript), section + 1}}
}
