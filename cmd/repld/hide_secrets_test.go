package main

import (
	"strings"
	"testing"
)

func TestPasswordsAreErasedFromTheArguments(t *testing.T) {
	for line, want := range map[string]string{
		"--port|1|--requirepass|secret|--save|": "--port|1|--requirepass|......|--save|",
		"--RequirePass secret|--dir|d":          "--RequirePass.......|--dir|d",
		"--requirepass|--secret|--port|1":       "--requirepass|........|--port|1",
		"--user|u|on|>secret|--port|1":          "--user|.|..|.......|--port|1",
	} {
		writable := strings.Clone(line)
		copied := hideSecrets(strings.Split(writable, "|"))
		if shown := strings.ReplaceAll(writable, "\x00", "."); shown != want || strings.Join(copied, "|") != line {
			t.Errorf("%s: ps shows %s, and the program gets %q", line, shown, copied)
		}
	}
}
