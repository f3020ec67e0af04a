//go:build linux && !portable

package main

import (
	"bytes"
	"strings"
	"testing"
)

// Invalid arguments are rejected before the address is added.
func TestWrongArguments(t *testing.T) {
	for what, args := range map[string]string{
		"not an address with a prefix length": "--address 192.0.2.50 --interface lo --user 0",
		"name one with --interface":           "--address 203.0.113.50/32 --user 0",
		"interface nosuch0":                   "--address 192.0.2.50/24 --interface nosuch0 --user 0",
		"unknown user":                        "--address 192.0.2.50/24 --interface lo --user no.such.user",
	} {
		var out bytes.Buffer
		if code := run(t.Context(), strings.Fields(args), &out); code != 2 || !strings.Contains(out.String(), what) {
			t.Errorf("%s: code %d, %s", args, code, out.String())
		}
	}
}
