//go:build integration

package server

import (
	"crypto/sha1"
	"fmt"
	"testing"
)

// readColdKeys is restarted several times, because it does not declare its keys.
const readColdKeys = "EVAL return(#{redis.call('get','k2'),redis.call('get','k4'),redis.call('get','k6')}) 0"

func TestRestartedReadPublishesOnce(t *testing.T) {
	c := startCold(t, "MSET"+numbered(10, "k# PAD"))
	p, listener := dial(t, c.path), dial(t, c.path)
	listener.do("SUBSCRIBE c")
	p.sendAll("MULTI;STRLEN k0;EXEC")() // so that pinning a view needs no disk read
	p.sendAll("MULTI;PUBLISH c first;STRLEN k5;EXEC")()
	p.do("PUBLISH c second")
	expect(t, []string{listener.reply()}, `["message" "c" "first"]`)
	expect(t, []string{listener.reply()}, `["message" "c" "second"]`)
}

func TestRestartedSwapAbortsWatcher(t *testing.T) {
	keys := "MSET" + numbered(10, "k# PAD")
	c := startCold(t, keys, "SELECT 1", keys+" k5lock owner")
	p := dial(t, c.path)
	p.do("WATCH k5lock")
	swapped := dial(t, c.path).sendAll("MULTI;" + readColdKeys + ";SWAPDB 0 1;EXEC")()
	expect(t, []string{swapped}, "+OK +QUEUED +QUEUED [:3 +OK]")
	expect(t, []string{p.sendAll("MULTI;SET k5lock other;EXEC")()}, "+OK +QUEUED nil")
}

func TestRestartedTransactionStoresScript(t *testing.T) {
	p := dial(t, startCold(t, "MSET"+numbered(10, "k# PAD")).path)
	got := p.sendAll("MULTI;EVAL return(1) 0;EVAL return(1) 0;" + readColdKeys + ";EXEC")()
	expect(t, []string{got}, "+OK +QUEUED +QUEUED +QUEUED [:1 :1 :3]")
	got = p.do(fmt.Sprintf("SCRIPT SHOW %x", sha1.Sum([]byte("return(1)"))))
	expect(t, []string{got}, `"return(1)"`)
}

func TestRestartedScriptRepeatsNoIrreversibleCommand(t *testing.T) {
	p := dial(t, startCold(t, "SET k v").path)
	p.sendAll("MULTI;CLIENT GETNAME;CLIENT SETNAME x")()
	p.args("EVAL", "local n = 0 for i = 1, 1e6 do n = math.abs(i) end return n", "0")
	expect(t, []string{p.do("EXEC")}, "[nil +OK :1000000]")
}

func TestRestartedTransactionLoadsScriptOnce(t *testing.T) {
	p := dial(t, startCold(t, "MSET"+numbered(10, "k# PAD")).path)
	sha := fmt.Sprintf("%x", sha1.Sum([]byte("return(1)")))
	got := p.sendAll("MULTI;SCRIPT EXISTS " + sha + ";SCRIPT LOAD return(1);" + readColdKeys + ";EXEC")()
	expect(t, []string{got}, `+OK +QUEUED +QUEUED +QUEUED [[:0] "`+sha+`" :3]`)
}
