package node

import (
	"strings"
	"testing"
	"time"

	"repld/test/support/bubble"
)

func TestReloadKeepsConfigSetUnlessTheSettingChanged(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		file := Limits{Clients: 50, Idle: time.Hour, Script: time.Second}
		a := runningPair(t, func(_ string, o *Options) {
			o.Client.MaxClients = file.Clients
			o.Client.IdleTimeout = file.Idle
		}).nodes["a"]
		operator := a.connect()
		reload := func(maxClients, timeout string) {
			t.Helper()
			requireNoError(t, a.SetLimits(file))
			for name, want := range map[string]string{"maxclients": maxClients, "timeout": timeout} {
				if got := operator.do("CONFIG GET " + name); !strings.Contains(got, want) {
					t.Errorf("want %s %s, got %s", name, want, got)
				}
			}
		}
		operator.expect("CONFIG SET maxclients 77 timeout 888", "+OK")
		reload("77", "888")
		if got := operator.do("CONFIG REWRITE"); !strings.Contains(got, "replctl reload") {
			t.Errorf("CONFIG REWRITE: %s", got)
		}
		file.Clients = 60
		reload("60", "888")
		operator.expect("CONFIG SET maxclients 77", "+OK")
		file.Idle = 2 * time.Hour
		reload("77", "7200")
		file.Clients = 50 // as at the start
		reload("50", "7200")
	})
}
