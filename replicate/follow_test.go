package replicate

import (
	"bytes"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"repld/wal"
)

// arrivedConn is a stream whose whole input has arrived.
type arrivedConn struct {
	net.Conn
	in  io.Reader
	out io.Writer
}

func (c arrivedConn) Read(b []byte) (int, error)  { return c.in.Read(b) }
func (c arrivedConn) Write(b []byte) (int, error) { return c.out.Write(b) }

// R34: notices between the frames cost no fsync, and commit nothing that is not durable (R7).
func TestStandbyAppendsAllThatHasArrivedAtOnce(t *testing.T) {
	const frames = 30
	for name, c := range map[string]struct {
		frameBytes, batchBytes int
		want                   []int
	}{
		"small frames":              {10, 0, []int{frames}},
		"more than the read buffer": {100_000, 0, []int{frames}},
		"more than a batch":         {100_000, 2_050_000, []int{20, 10}},
	} {
		t.Run(name, func(t *testing.T) {
			var batches []int
			b := newTestNode(t, "b", func(_ *SenderOptions, o *ReceiverOptions) {
				o.BatchBytes = c.batchBytes
				o.BeforeAppend = func(f []*wal.Frame) { batches = append(batches, len(f)) }
			})
			var script bytes.Buffer
			pipe, _ := net.Pipe()
			w := newMsgWriter(&deadlineConn{Conn: arrivedConn{Conn: pipe, out: &script}}, 4096)
			must(t, w.send(msgWelcome, welcome{Node: "a", Epoch: 1, Holder: "a"}))
			must(t, w.send(msgBegin, beginNotice{}))
			var end wal.Position
			for i := range uint64(frames) {
				o := wal.FrameOptions{Epoch: 1, Codec: wal.CodecNone, Time: time.Unix(1, 0)}
				record := wal.Record{Kind: wal.KindEffects, Payload: make([]byte, c.frameBytes)}
				f, err := wal.EncodeFrame(end, o, []wal.Record{record})
				must(t, err)
				end = f.End()
				notice := heartbeat{Epoch: 1, Committed: end.LSN, End: end.LSN}
				must(t, w.put(msgFrame, f.Bytes))
				must(t, w.put(msgHeartbeat, notice.encode(nil)))
				must(t, w.send(msgSync, syncSetNotice{Epoch: 1, Sync: wal.SyncSet{Version: i}}))
			}
			stream := arrivedConn{Conn: pipe, in: &script, out: io.Discard}
			err := b.receiver.Run(t.Context(), stream, "a", Follow, wal.Position{})
			if !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Fatal(err)
			}
			if !slices.Equal(batches, c.want) || b.log.Durable() != end || b.commit() != end.LSN {
				t.Errorf("batches %v, durable %v, committed %d", batches, b.log.Durable(), b.commit())
			}
		})
	}
}
