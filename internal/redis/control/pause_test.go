package control

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
)

func TestWritePauseDoesNotEndPauseOfAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p ClientPause
		pause := func(options string, wantReads bool) {
			t.Helper()
			err := p.Begin(&commands.Call{W: resp.NewWriter(100), Args: bytes.Fields([]byte("CLIENT PAUSE " + options))})
			if writes, reads := p.Paused(); err != nil || !writes || reads != wantReads {
				t.Errorf("%s: writes paused %t, reads %t (%v)", options, writes, reads, err)
			}
		}
		pause("1000 WRITE", false)
		pause("1000 ALL", true)
		pause("10 WRITE", true)
		time.Sleep(time.Second)
		pause("1000 WRITE", false)
	})
}
