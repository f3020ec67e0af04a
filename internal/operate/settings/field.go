package settings

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"
)

// Field is one setting: where its value is stored, and what its tags say.
type Field struct {
	Key   string // as in the file, with dots: sync.k
	Value reflect.Value
	// Default is the default in text form. It is "auto" if it depends on other settings.
	Default     string
	Doc         string
	OneOf       []string // the allowed values; empty: any
	IsPath      bool
	ZeroAllowed bool // for a duration or a size
}

// Fields lists the settings of the struct that section points to, in the order of its fields.
func Fields(section any) []Field { return appendFields(nil, "", reflect.ValueOf(section).Elem()) }

func appendFields(out []Field, prefix string, v reflect.Value) []Field {
	for i := range v.NumField() {
		t := v.Type().Field(i)
		switch key := t.Tag.Get("key"); {
		case t.Anonymous:
			out = appendFields(out, prefix, v.Field(i))
		case key == "" || key == "-":
		case t.Type.Kind() == reflect.Struct:
			out = appendFields(out, prefix+key+".", v.Field(i))
		default:
			out = append(out, Field{
				Key:         prefix + key,
				Value:       v.Field(i),
				Default:     t.Tag.Get("default"),
				Doc:         t.Tag.Get("doc"),
				OneOf:       strings.Fields(t.Tag.Get("oneof")),
				IsPath:      t.Tag.Get("kind") == "path",
				ZeroAllowed: t.Tag.Get("zero") == "ok",
			})
		}
	}
	return out
}

// hasFixedDefault reports whether f has a default that depends on no other setting.
func (f Field) hasFixedDefault() bool { return f.Default != "" && f.Default != "auto" }

// Reset sets f to its default, or to zero if it has none or one that depends on other settings.
func (f Field) Reset() {
	f.Value.SetZero()
	if !f.hasFixedDefault() {
		return
	}
	if err := f.SetText(f.Default); err != nil {
		panic(fmt.Sprintf("settings: default of %s: %v", f.Key, err))
	}
}

// Default returns a struct of type T after [Field.Reset] of each of its settings.
func Default[T any]() T {
	var section T
	for _, f := range Fields(&section) {
		f.Reset()
	}
	return section
}

// CheckSet returns an error for each setting in the struct that section points to that is zero,
// although no configuration can make it so. Such a struct did not start as [Default].
func CheckSet(section any) error {
	var errs []error
	for _, f := range Fields(section) {
		needsValue := len(f.OneOf) > 0
		switch f.Value.Interface().(type) {
		case time.Duration, Size:
			needsValue = !f.ZeroAllowed
		}
		if needsValue && f.Value.IsZero() {
			errs = append(errs, fmt.Errorf("%s is not set", f.Key))
		}
	}
	return errors.Join(errs...)
}
