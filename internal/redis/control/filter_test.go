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
		f, err := ParseFilter(&commands.Call{Args: bytes.Fields([]byte("CLIENT KILL MAXAGE " + age)), Now: later}, nil)
		if got := f.Match(&client, &me); err != nil || got != want {
			t.Errorf("MAXAGE %s after an hour: %t, %v", age, got, err)
		}
	}
}

func TestFilters(t *testing.T) {
	var client, me info.Client
	client.Init(7, "[::1]:5000", "[::1]:6379")
	client.SetName("worker")
	client.SetDB(3)
	client.Names.LibName, client.Names.LibVer = "lib", "1.2"
	client.Monitoring.Store(true)
	check := func(filter string, want bool) {
		f, err := ParseFilter(&commands.Call{Args: bytes.Fields([]byte("CLIENT LIST " + filter)), Now: time.Now().Add(time.Hour)}, nil)
		if got := f.Match(&client, &me); err != nil || got != want {
			t.Errorf("%s: %t, %v", filter, got, err)
		}
	}
	for filter, want := range map[string]bool{
		"ID 9 7 8": true, "ID 8": false, "NAME worker": true, "NAME work": false, "DB 3": true, "DB 0": false,
		"IP ::1": true, "IP ::": false, "LADDR [::1]:6379": true, "ADDR [::1]:6379": false,
		"LIB-NAME lib": true, "LIB-VER 1.2": true, "LIB-VER lib": false, "FLAGS O": true, "FLAGS Ob": false,
	} {
		check(filter+" IDLE 3600", want)
		check(filter+" IDLE 7200", false)
		check("NOT-"+filter, !want)
	}
}
