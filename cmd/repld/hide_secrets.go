package main

import (
	"slices"
	"strings"
	"unsafe"
)

// secretDirectives are those of Redis whose values may be passwords.
var secretDirectives = []string{
	"requirepass", "masterauth", "primaryauth", "user", "tls-key-file-pass", "tls-client-key-file-pass",
}

// hideSecrets returns a copy of argv, and erases the values of [secretDirectives] in argv itself.
// The strings of [os.Args] are the memory that ps shows to every user of the machine.
func hideSecrets(argv []string) (copied []string) {
	secret, awaitsValue := false, false
	for _, arg := range argv {
		copied = append(copied, strings.Clone(arg))
		value := arg
		// As in Redis, a directive's first value may begin with dashes, or share its argument.
		if rest, ok := strings.CutPrefix(arg, "--"); ok && !awaitsValue {
			end := strings.IndexAny(rest, " \t=")
			if end < 0 {
				end = len(rest)
			}
			secret = slices.Contains(secretDirectives, strings.ToLower(rest[:end]))
			value = rest[end:]
			awaitsValue = secret && value == ""
		} else {
			awaitsValue = false
		}
		if secret {
			clear(unsafe.Slice(unsafe.StringData(value), len(value)))
		}
	}
	return copied
}
