package pubsub

import (
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/wal"
)

// R40, R43
func TestUnsentHidesNamesFromBeforeTheUsersTime(t *testing.T) {
	log, _, err := wal.Open(wal.Options{
		FS: vfs.NewMem(), Dir: "wal", SegmentBytes: 16 << 10, Identity: wal.Identity{Cluster: "c", Group: "g"},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	published := time.Unix(1000, 0)
	o := wal.FrameOptions{Epoch: 1, Time: published}
	f, err := wal.EncodeFrame(wal.Position{}, o, []wal.Record{{Kind: wal.KindEffects2, Payload: []byte{0}}})
	if err == nil {
		_, err = log.AppendFrames([]*wal.Frame{f})
	}
	if err != nil {
		t.Fatal(err)
	}
	u := Unsent{epoch: 2, index: unsentIndex{last: map[Topic]wal.LSN{{Channel, "token"}: 1}}}
	if list, err := u.After(t.Context(), log, 0, 2, published); len(list) != 1 || err != nil {
		t.Errorf("within its time: %v, %v", list, err)
	}
	if list, err := u.After(t.Context(), log, 0, 2, published.Add(1)); list != nil || !errors.Is(err, errTooOld) {
		t.Errorf("before its time: %v, %v", list, err)
	}
}
