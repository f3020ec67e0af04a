package config

import (
	"slices"
)

// Translated is a setting that stands for a part of another program's configuration.
type Translated struct {
	Key, Text string // Text has the form of a flag's value
	// Origin names the directive, which then overrides all other sources. If it is empty, the
	// setting only replaces the default.
	Origin string
}

// withTranslated returns the value of a setting, given the value x from the usual sources.
func withTranslated(x input, key string, all []Translated) input {
	i := slices.IndexFunc(all, func(t Translated) bool { return t.Key == key })
	if i < 0 || (all[i].Origin == "" && x.from.kind != "default") {
		return x
	}
	return input{from: source{kind: "translated", name: all[i].Origin}, text: all[i].Text}
}

// lowerDefaults applies [LoadOptions.Sizes].
func (c *Config) lowerDefaults(sizes map[string]int64) {
	for _, f := range fields(c) {
		size, ok := sizes[f.Key]
		if ok && c.sources[f.Key].kind == "default" && (f.Value.IsZero() || size < f.Value.Int()) {
			f.Value.SetInt(size)
			c.sources[f.Key] = source{kind: "translated"}
		}
	}
}
