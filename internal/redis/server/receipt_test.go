//go:build integration

package server

import (
	"errors"
	"strings"
	"testing"

	"repld/internal/redis/backend"
	"repld/wal"
)

// receiptBackend is a fake Backend that issues receipts.
type receiptBackend struct {
	*fakeBackend
	err error
}

func (h receiptBackend) Receipt(lsn wal.LSN) (wal.Position, error) {
	return wal.Position{Epoch: 7, LSN: lsn, Hash: 0xabc}, h.err
}

func (h receiptBackend) InHistory(p wal.Position) (backend.ReceiptVerdict, string) {
	if p.Hash == 0xabc {
		return backend.VerdictIn, "here"
	}
	return backend.VerdictNotIn, "another one"
}

// A write that requests a receipt returns [reply, receipt], also in pipelines, in transactions and
// with REPLD.ONCE. Errors, reads and other connections get normal replies.
func TestReceipt(t *testing.T) {
	_, path := startServer(t, Options{Backend: receiptBackend{fakeBackend: newFake(t)}})
	p := dial(t, path)
	for _, x := range []struct{ send, want string }{
		{"SET k v", "+OK"},
		{"REPLD.RECEIPT SET k v", `[+OK "7/2/0000000000000abc"]`},
		{"REPLD.RECEIPT INCR n", `[:1 "7/3/0000000000000abc"]`},
		{"REPLD.RECEIPT INCR k", "-ERR value is not an integer or out of range"},
		{"REPLD.RECEIPT GET k", "-ERR REPLD.RECEIPT requires a write command and does not support 'get'"},
		{"REPLD.RECEIPT REPLD.RECEIPT INCR n", "-ERR REPLD.RECEIPT requires a write command and does not support 'repld.receipt'"},
		{"REPLD.RECEIPT EXEC", "-ERR REPLD.RECEIPT requires a write command and does not support 'exec'"},
		{"REPLD.RECEIPT INCR", "-ERR wrong number of arguments for 'incr' command"},
		{"REPLD.RECEIPT NONSENSE", "-ERR unknown command 'NONSENSE', with args beginning with:"},
		{"REPLD.RECEIPT REPLD.ONCE id 60000 INCR n", `[:2 "7/4/0000000000000abc"]`},
		{"GET k", `"v"`},
		{"REPLD.RECEIPTS MAYBE", "-ERR syntax error: REPLD.RECEIPTS ON or OFF"},
		{"REPLD.RECEIPTS ON", "+OK"},
		{"INCR n", `[:3 "7/5/0000000000000abc"]`},
		{"GET n", `"3"`},
		{"MULTI", "+OK"},
		{"INCR n", "+QUEUED"},
		{"GET n", "+QUEUED"},
		{"EXEC", `[[:4 "4"] "7/6/0000000000000abc"]`},
		{"REPLD.RECEIPTS OFF", "+OK"},
		{"INCR n", ":5"},
		{"REPLD.HISTORY 7/2/0000000000000abc", `["in" "here"]`},
		{"REPLD.HISTORY 7/2/0000000000000abd", `["not-in" "another one"]`},
		{"REPLD.HISTORY 7/2", `-ERR "7/2" is not a position: want EPOCH/LSN/HASH, like 3/1042/9f86d081884c7d65`},
	} {
		if got := strings.TrimSpace(p.do(x.send)); got != x.want {
			t.Errorf("%s\n got %s\nwant %s", x.send, got, x.want)
		}
	}
	p.send(encode("REPLD.RECEIPT", "SET", "a", "1") + encode("SET", "b", "2") + encode("REPLD.RECEIPT", "INCR", "a") + encode("GET", "a"))
	a, b, c, d := p.reply(), p.reply(), p.reply(), p.reply()
	if !strings.HasPrefix(a, `[+OK "7/`) || b != "+OK" || !strings.HasPrefix(c, `[:2 "7/`) || d != `"2"` {
		t.Errorf("pipelined: %s %s %s %s", a, b, c, d)
	}
	// Whether a command gets a receipt does not depend on the rest of its batch.
	expect(t, p.pipeline("SET a 1", "REPLD.RECEIPTS ON", "MULTI", "GET a", "EXEC", "SET b 1"),
		"+OK", "+OK", "+OK", "+QUEUED", `["1"]`, `[+OK "7/12/0000000000000abc"]`)
	expect(t, p.pipeline("RESET", "SET a 2"), "+RESET", "+OK")
}

// If the log cannot be read, the receipt is null and the write still succeeds.
func TestReceiptFails(t *testing.T) {
	_, path := startServer(t, Options{Backend: receiptBackend{newFake(t), errors.New("no log")}})
	p := dial(t, path)
	if got := p.do("REPLD.RECEIPT SET k v"); !strings.HasPrefix(got, "[+OK ") || strings.Contains(got, "7/") {
		t.Error(got)
	}
	if got := p.do("GET k"); got != `"v"` {
		t.Error(got)
	}
}

// If the Backend does not support receipts, the commands fail and write nothing.
func TestNoReceipts(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	p := dial(t, path)
	for _, cmd := range []string{"REPLD.RECEIPT SET k v", "REPLD.RECEIPTS ON", "REPLD.HISTORY 1/1/0000000000000001"} {
		if got := p.do(cmd); !strings.HasPrefix(got, "-ERR this server") {
			t.Errorf("%s: %s", cmd, got)
		}
	}
	if got := p.do("EXISTS k"); got != ":0" {
		t.Error(got)
	}
}
