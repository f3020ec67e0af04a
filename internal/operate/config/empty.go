package config

import (
	"fmt"
	"reflect"
	"slices"
)

func (f field) isEmpty() bool {
	kind := f.Value.Kind()
	return (kind == reflect.String || kind == reflect.Slice) && f.Value.Len() == 0
}

// explicitlyEmpty returns the settings that the operator has set to an empty text or list.
func (c *Config) explicitlyEmpty() []field {
	return slices.DeleteFunc(fields(c), func(f field) bool {
		given := slices.Contains([]string{"flag", "env", "file"}, c.sources[f.Key].kind)
		return !given || !f.isEmpty() || c.fromInvitation(f.Key)
	})
}

// warnOfReplaced reports the empty settings that have got a default, because a node needs a value.
// A refusal would keep down a node that an earlier release has started.
func (c *Config) warnOfReplaced(empty []field) {
	for _, f := range empty {
		if !f.isEmpty() {
			c.Warnings = append(c.Warnings, fmt.Sprintf(
				"%s: cannot be empty, so it is %v: set that value or another one", f.Key, f.Value))
		}
	}
}
