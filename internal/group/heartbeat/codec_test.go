package heartbeat

import (
	"bytes"
	"encoding/json"
	"io"
	"reflect"
	"testing"

	"repld/failover"
)

// A message is encoded as its JSON and decoded unchanged, regardless of the previous message.
func TestCodec(t *testing.T) {
	var wire bytes.Buffer
	var out, in responses
	var m Response
	for i, change := range []func(){
		// A version without heartbeat numbers.
		func() { m.Beat.Paused = failover.Maintenance{On: true, At: 7} },
		func() { m.Beat.No = 9 },
		func() { m.Beat.At = 7 },
		func() { m.Beat.At = 1 << 62 },
		func() { m.Beat.Paused.At = 8 },
		func() { m.Beat.Node = `,"no":1,"at":2` },
		func() { m.Ack.Supports = true },
		func() { m.Ack.Supports = false },
		func() { m.Beat.Linked = []string{} },
		func() { m.Beat.Linked = []string{"a"} },
		func() { m.Beat.Linked = []string{"b"} },
		func() { m.Vote = &failover.Vote{Support: true} },
		func() { m.Vote = nil },
		func() { m.Beat.At = -5 },
	} {
		change()
		for range 3 {
			m.Seq++
			m.Beat.No *= 2
			want, _ := json.Marshal(m)
			if err := out.write(&wire, m); err != nil || !bytes.Equal(wire.Bytes()[4:], want) {
				t.Fatalf("change %d: wrote %s, %v; want %s", i, wire.Bytes(), err, want)
			}
			if got, err := in.read(&wire); err != nil || !reflect.DeepEqual(got, m) {
				t.Fatalf("change %d: read %+v, %v; want %+v", i, got, err, m)
			}
		}
	}
}

func TestRepeatedHeartbeatDoesNotAllocate(t *testing.T) {
	var wire bytes.Buffer
	var out, in requests
	q := Request{Beat: failover.Beat{Node: "a", At: 1 << 60, Linked: []string{"b"}}}
	if n := testing.AllocsPerRun(100, func() {
		q.Seq++
		q.Beat.No++
		_ = out.write(&wire, q)
		if got, err := in.read(&wire); err != nil || got.Seq != q.Seq {
			t.Fatalf("read %+v, %v", got, err)
		}
	}); n > 0 {
		t.Errorf("%v allocations a beat", n)
	}
}

// read reads and decodes one message.
func (c *codec[M, P]) read(r io.Reader) (m M, err error) {
	if _, err := c.readBody(r); err != nil {
		return m, err
	}
	return c.decode()
}
