package survivors

import (
	"net"
	"reflect"
	"strings"
	"testing"
	"time"

	"repld/internal/archive"
	"repld/internal/group/restore/rules"
	"repld/wal"
)

// R31: an archive is free only if each of its writers takes part, or is seen to be stopped.
func TestWriters(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ar, err := archive.Open(t.Context(), archive.Options{URL: "file://" + t.TempDir(), Cluster: "shop", Create: true})
	must(err)
	f, err := wal.EncodeFrame(wal.Position{}, wal.FrameOptions{Epoch: 1, Time: time.Now()}, []wal.Record{{Kind: wal.KindMark}})
	must(err)
	_, err = ar.PutFrames(t.Context(), []*wal.Frame{f})
	must(err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	addr := l.Addr().String()
	expect := func(name string, s Search, want rules.Takeover) {
		t.Helper()
		if got, err := s.Writers(t.Context(), ar); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v; want %+v", name, got, err, want)
		}
	}
	writer := func(l rules.Liveness) rules.Takeover {
		return rules.Takeover{Others: []rules.Writer{{Host: "127.0.0.1", Liveness: l}}}
	}
	expect("an archive of 0.5.0", Search{}, rules.Takeover{Unknown: true})
	expect("with former nodes", Search{Former: map[string]string{"a": addr}},
		rules.Takeover{Unknown: true, Others: writer(rules.Running).Others})

	must(ar.SetMachines(t.Context(), []archive.Machine{{Name: "a", Addr: addr}}))
	expect("the same machine", Search{Members: []string{addr}}, rules.Takeover{})
	expect("another machine", Search{}, writer(rules.Running))
	must(l.Close())
	expect("a stopped machine", Search{}, writer(rules.Stopped))

	named := strings.Replace(addr, "127.0.0.1", "localhost", 1)
	must(ar.SetMachines(t.Context(), []archive.Machine{{Name: "a", Addr: named}}))
	expect("the same host name", Search{Members: []string{named}}, rules.Takeover{Unknown: true})
	must(ar.SetMachines(t.Context(), []archive.Machine{{Name: "a", Host: "elsewhere:/data"}}))
	expect("a single node", Search{Dir: "/data"}, rules.Takeover{Unknown: true})
}
