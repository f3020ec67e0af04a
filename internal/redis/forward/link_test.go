package forward

import (
	"bytes"
	"encoding/hex"
	"io"
	"net"
	"reflect"
	"strings"
	"testing"

	"repld/test/support/seed"
)

// playbackConn is a connection that plays back the active's bytes and records what is written to
// it.
type playbackConn struct {
	net.Conn
	from io.Reader
	sent bytes.Buffer
}

func (c *playbackConn) Read(b []byte) (int, error)  { return c.from.Read(b) }
func (c *playbackConn) Write(b []byte) (int, error) { return c.sent.Write(b) }

func unhex(t testing.TB, text string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

const (
	goldenGreeting = "aa000000000000000000000000000000 0000000000000007"
	goldenRequest  = "03 02 0000000000000009 00000001 0000000000000001 0000000000000006 04" +
		"0000000000000005 0000000000000008 00000001 75 2a"
	goldenOrigin = "03 42 0000000000000000 00000001 0000000000000001 0000000000000000 00" +
		"0000000000000000 0000000000000000 00000000 03 733a30 01 000003e8 00000007 2a"
	goldenProgress = "01 000000000000000b"
	goldenAnswer   = "00 000000000000000c 000000000000000d 00000001 0000000000000007 00000000 0000"
	goldenQuery    = "80" + goldenGreeting + "0000000000000005 000000000000000b 00000002 00000003"
)

// The encoding matches the package comment.
func TestWireFormat(t *testing.T) {
	same := func(got, want any, err error) {
		t.Helper()
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v, %v; want %+v", got, err, want)
		}
	}
	conn := &playbackConn{from: bytes.NewReader(unhex(t, goldenGreeting+goldenProgress+goldenAnswer+goldenAnswer))}
	l, err := New(t.Context(), conn)
	same(l.Identity, Identity{LinkID{0xaa}, 7}, err)

	request := Request{Proto: 2, Last: LastWritePos{6, 9}, DB: 4, Commands: 1, Number: 5, Stamp: 8, Rights: "u"}
	err = l.Send(request, func(b []byte) []byte { return append(b, '*') })
	same(conn.sent.Bytes(), unhex(t, goldenRequest), err)
	read, size, err := ReadRequest(&conn.sent)
	same(read, request, err)
	same(conn.sent.Next(int(size)), []byte("*"), nil)

	answer, err := l.ReceiveHeader(nil)
	same(answer, AnswerHeader{Last: LastWritePos{7, 13}, Written: 12, Lengths: []uint32{0}}, err)
	same(answer.Append(encodeProgress(11)), unhex(t, goldenProgress+goldenAnswer), nil)

	asked := l.LastRequestQuery(0)
	same(asked.First, request.Commands, nil)
	asked.First, asked.Count = 2, 3
	outcome, err := l.QueryOutcome(t.Context(), asked, 100)
	same(outcome, Outcome{Replies: [][]byte{{}}, Last: LastWritePos{7, 13}}, err)
	same(conn.sent.Bytes(), unhex(t, goldenQuery), nil)
	query, err := ReadOutcomeQuery(&conn.sent)
	same(query, asked, err)
}

func TestWireFormatOfOrigin(t *testing.T) {
	encode := func(origin Origin) []byte {
		r := Request{Proto: 2, Commands: 1, Origin: origin}
		return *new(Link).encode(r, func(b []byte) []byte { return append(b, '*') })
	}
	origin := Origin{Addr: "s:0", HasProcess: true, UID: 1000, PID: 7}
	if got := encode(origin); !bytes.Equal(got, unhex(t, goldenOrigin)) {
		t.Errorf("got %x, want %s", got, goldenOrigin)
	}
	long := strings.Repeat("x", 300)
	for sent, want := range map[Origin]Origin{origin: origin, {Addr: long}: {Addr: long[:255]}} {
		from := bytes.NewBuffer(encode(sent))
		r, _, err := ReadRequest(from)
		if err != nil || r.Proto != 2 || r.Origin != want || from.String() != "*" {
			t.Errorf("got %+v, %v and then %q; want %+v", r, err, from, want)
		}
	}
}

// No decoder accepts more commands than a request may have, or an address without a bound.
func FuzzDecode(f *testing.F) {
	for _, example := range []string{goldenRequest, goldenOrigin, goldenQuery, goldenProgress + goldenAnswer} {
		seed.Add(f, unhex(f, example))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r, _, err := ReadRequest(bytes.NewReader(b))
		if err == nil && (r.Commands > MaxForwarded || len(r.Origin.Addr) > 255) {
			t.Errorf("request of %d commands from %q", r.Commands, r.Origin.Addr)
		}
		if q, err := ReadOutcomeQuery(bytes.NewReader(b)); err == nil && q.First+q.Count > MaxForwarded {
			t.Errorf("query %+v", q)
		}
		conn := &playbackConn{from: bytes.NewReader(append(unhex(t, goldenGreeting), b...))}
		l, err := New(t.Context(), conn)
		if err != nil {
			t.Fatal(err)
		}
		if a, err := l.ReceiveHeader(nil); err == nil && len(a.Lengths) > MaxForwarded {
			t.Errorf("answer of %d replies", len(a.Lengths))
		}
	})
}
