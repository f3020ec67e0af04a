package rdbconv

import (
	"bytes"
	"testing"
	"time"
)

// Redis before 7.0 sends relative TTLs. They are converted once, relative to their arrival time.
func TestTranslate(t *testing.T) {
	now := time.UnixMilli(1_000_000)
	for line, want := range map[string]string{
		"EXPIRE k 10": "pexpireat k 1010000", "pexpire k 10": "pexpireat k 1000010", "setex k 5 v": "set k v pxat 1005000", "PSETEX k 5 v": "set k v pxat 1000005",
		"SET k v NX EX 1": "SET k v NX pxat 1001000", "set k v px 7 GET": "set k v pxat 1000007 GET", "set ex px": "set ex px", "SET k v PXAT 99": "SET k v PXAT 99", "restore k 0 x": "restore k 0 x",
		"restore k 5 x replace": "restore k 1000005 x replace absttl", "restore k 5 x ABSTTL": "restore k 5 x ABSTTL", "PEXPIREAT k 9": "PEXPIREAT k 9", "expire k many": "pexpireat k many",
		"RESTORE-ASKING k 0 x": "restore k 0 x", "XIDMPRECORD s p 2 1-0": "",
		"XADD s MAXLEN = 5 IDMP p 1 1-0 f v": "XADD s MAXLEN = 5 1-0 f v",
		"XADD s IDMPAUTO p 1-0 f v":          "XADD s 1-0 f v", "XADD s 1-0 idmp v f v": "XADD s 1-0 idmp v f v",
		"XADD s IDMP p 1 MAXLEN ~ 5 * f v": "",
	} {
		args := bytes.Fields([]byte(line))
		if got := string(bytes.Join(Translate(args, now), []byte(" "))); got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}
