package rdbconv

import (
	"errors"
	"fmt"

	"repld/internal/base/writelimit"
	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/datatypes"
	"repld/internal/redis/rdb"
	"repld/internal/redis/resp"
)

// ModuleObject reads the module value e, whose chunks are in rows.
func ModuleObject(rows kv.RowReader, e kv.Entry) (*rdb.Object, error) {
	meta, err := e.ModuleMeta()
	if err != nil {
		return nil, err
	}
	if err := CheckStoredModule(meta.Module); err != nil {
		return nil, err
	}
	text, err := kv.AppendModuleValue(nil, rows, meta)
	return &rdb.Object{Type: rdb.Module, Module: meta.Module, Text: text}, err
}

// CheckStoredModule returns an error unless id is the stored encoding of a module. Only then is it
// known how Redis expects the value.
func CheckStoredModule(id kv.ModuleID) error {
	if m := datatypes.ModuleOf(id); m == nil || m.ID != id {
		return fmt.Errorf("%w: %s, version %d", errUnknownType, id.Name(), id.Version())
	}
	return nil
}

var errUnknownType = errors.New("this release does not know the type of the value")

// decoderOf returns the module that can decode values with the given ID, or nil.
func decoderOf(id kv.ModuleID) *commands.Module {
	if m := datatypes.ModuleOf(id); m != nil && m.Decoders[id.Version()] != nil {
		return m
	}
	return nil
}

// DisabledReason returns why a group cannot store p until it enables a module, or "" if it can.
func DisabledReason(p *rdb.Part, enabled func(*commands.Module) bool) string {
	if p.Object == nil || p.Type != rdb.Module {
		return ""
	}
	if m := decoderOf(p.Module); m != nil && !enabled(m) {
		return m.HowToEnable()
	}
	return ""
}

// Enabled reports whether the Loader's group has enabled m.
func (l *Loader) Enabled(m *commands.Module) bool { return l.call.Shared.Enabled(m) }

// decodeGrowth estimates the memory of a decoder, per byte of its input.
const decodeGrowth = 4

func (c *call) restoreModuleValue(p *rdb.Part) error {
	m := decoderOf(p.Module)
	switch {
	case m == nil:
		return errBadData
	case !c.Txn.Modules().Has(m.ID):
		return resp.Errorf("ERR", "%s", m.HowToEnable())
	}
	if err := c.Reserve(decodeGrowth * min(len(p.Text), commands.MaxModuleValueBytes)); err != nil {
		return err
	}
	value, err := m.Decoders[p.Module.Version()](p.Text)
	if err == nil {
		err = commands.CheckModuleValueSize(len(value))
	}
	switch {
	case err == nil:
		return c.Txn.PutModuleValue(p.Key, m.ID, value, p.ExpireAt)
	case c.Replay: // an import retries after a resp.Error
		return fmt.Errorf("%w: %s", rdb.ErrFormat, err.Error())
	case writelimit.Find(err) != nil:
		return err
	}
	return errBadData
}
