package config

import (
	"io/fs"
	"reflect"
	"slices"
	"strings"
	"time"

	"repld/internal/operate/settings"
)

// field is a setting with the names and forms that it has in flags, the environment and the file.
type field struct{ settings.Field }

var (
	typeDuration = reflect.TypeFor[time.Duration]()
	typeSize     = reflect.TypeFor[settings.Size]()
	typeMode     = reflect.TypeFor[fs.FileMode]()
	typePeers    = reflect.TypeFor[[]Peer]()
	typeNames    = reflect.TypeFor[[]string]()
	typeNumbers  = reflect.TypeFor[[]int]()
)

// fields lists the settings of the struct that section points to, in the order of its fields.
func fields(section any) []field {
	var out []field
	for _, f := range settings.Fields(section) {
		out = append(out, field{f})
	}
	return out
}

// describeType describes the field's expected type for messages.
func (f field) describeType() string {
	switch f.Value.Type() {
	case typeDuration:
		return "a duration like 200ms"
	case typeSize:
		return "a size like 64MiB"
	case typeMode:
		return "octal permissions like 0660"
	case typePeers:
		return "a list of {name, addr}"
	case typeNames:
		return "a list of names"
	case typeNumbers:
		return "a list of whole numbers"
	}
	switch f.Value.Kind() {
	case reflect.Bool:
		return "true or false"
	case reflect.Int:
		return "a whole number"
	default:
	}
	return "text"
}

func (f field) flagName() string {
	return strings.NewReplacer(".", "-", "_", "-").Replace(f.Key)
}

func (f field) envName() string {
	return envPrefix + "_" + strings.ToUpper(strings.ReplaceAll(f.Key, ".", "_"))
}

// matchesKey reports whether key is in keys. An entry that ends with a dot or an underscore is a
// prefix.
func matchesKey(key string, keys []string) bool {
	return slices.ContainsFunc(keys, func(k string) bool {
		return k == key || (strings.HasSuffix(k, ".") || strings.HasSuffix(k, "_")) && strings.HasPrefix(key, k)
	})
}
