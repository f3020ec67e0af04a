package control

import (
	"bytes"
	"testing"
	"time"

	"repld/internal/redis/commands"
	"repld/internal/redis/info"
)

// CLIENT KILL MAXAGE selects the connections that are at least that many seconds old.
func TestKillByAge(t *testing.T) {
	var client, me info.Client
	client.Init(1, "", "")
	later := time.Now().Add(time.Hour)
	for age, want := range map[string]bool{"1": true, "3600": true, "7200": false, "9223372036854775807": false} {
		f, err := ParseKill(&commands.Call{Args: bytes.Fields([]byte("CLIENT KILL MAXAGE " + age)), Now: later}, nil)
		if got := f.Match(&client, &me); err != nil || got != want {
			t.Errorf("MAXAGE %s after an hour: %t, %v", age, got, err)
		}
	}
}
