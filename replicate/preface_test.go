package replicate

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"testing"
)

var wholePreface = preface{Version: 3, MinVersion: 2, Cluster: "c", Node: "a", To: "b", Incarnation: "00112233445566778899aabbccddeeff", Link: "beats", Run: "0a1b2c3d", ClusterID: "4e5f"}

// W11: a preface with any one bit flipped is rejected.
// Faults: W11 (every bit of a preface)
func TestPrefaceEveryBit(t *testing.T) {
	all := []preface{wholePreface}
	for n := 1; n <= 256; n *= 2 { // lengths with other bits set
		all = append(all, preface{Code: RefuseNode, Refuse: strings.Repeat("}", n)})
	}
	for _, p := range all {
		var sent bytes.Buffer
		must(t, writePreface(&sent, p))
		size := sent.Len()
		// An increased length reads these trailing bytes.
		for _, behind := range []string{"", " ", "}"} {
			whole := slices.Concat(sent.Bytes(), bytes.Repeat([]byte(behind), prefaceLimit))
			if got, err := readPreface(bytes.NewReader(whole)); err != nil || got != p {
				t.Fatalf("read %+v, %v; want %+v", got, err, p)
			}
			for bit := range 8 * size {
				whole[bit/8] ^= 1 << (bit % 8)
				if got, err := readPreface(bytes.NewReader(whole)); err == nil {
					t.Fatalf("bit %d flipped, and %+v was accepted", bit, got)
				}
				whole[bit/8] ^= 1 << (bit % 8)
			}
		}
	}
}

func withoutSum(t testing.TB, p preface) []byte {
	bare, err := encodeJSON(p)
	if err != nil {
		t.Fatal(err)
	}
	return append(binary.LittleEndian.AppendUint16([]byte(prefaceMagic), uint16(len(bare))), bare...)
}

// Nodes with protocol version 2 send no checksum, and decode the entire preface as JSON.
func TestPrefaceOfProtocol2(t *testing.T) {
	want := preface{Version: 2, MinVersion: 2, Cluster: "c", Node: "a", To: "b", Incarnation: wholePreface.Incarnation}
	if got, err := readPreface(bytes.NewReader(withoutSum(t, want))); err != nil || got != want {
		t.Errorf("theirs is read as %+v, %v", got, err)
	}
	var ours bytes.Buffer
	must(t, writePreface(&ours, want))
	if got, err := decodeJSON[preface](ours.Bytes()[len(prefaceMagic)+2:]); err != nil || got != want {
		t.Errorf("ours is read as %+v, %v", got, err)
	}
}
