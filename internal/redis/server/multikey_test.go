package server

import (
	"strconv"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/conn"
)

// changingView simulates a commit after each read, until it is pinned.
type changingView struct {
	hotView
	moved  int
	pinned bool
}

func (v *changingView) Lookup([]byte) (kv.Entry, bool, error) {
	e := kv.Entry{Type: kv.TypeString, Value: strconv.AppendInt(nil, int64(v.moved), 10)}
	if !v.pinned {
		v.moved++
	}
	return e, true, nil
}

func (v *changingView) Pin() error {
	v.pinned = true
	return nil
}

func (v *changingView) ReadsAreConsistent() bool { return v.pinned }

type changingBackend struct {
	*fakeBackend
	view changingView
}

func (b *changingBackend) View(time.Time) (backend.View, error) { return &b.view, nil }

// A multi-key read sees a consistent state even if a commit occurs between any two reads. A
// single-key read does not pin the view.
func TestSeveralKeys(t *testing.T) {
	backend := &changingBackend{fakeBackend: newFake(t)}
	s, err := New(Options{Backend: backend})
	if err != nil {
		t.Fatal(err)
	}
	session := newSession(s, 1, "here", "there", false)
	for _, x := range []struct {
		request, reply string
		pinned         bool
	}{
		{"MGET one\r\n", "*1\r\n$1\r\n0\r\n", false},
		{"MGET one two\r\n", "*2\r\n$1\r\n3\r\n$1\r\n3\r\n", true},
	} {
		session.Input().Feed([]byte(x.request))
		for session.Step(t.Context()) != conn.NeedInput {
		}
		if got := string(session.Output()); got != x.reply || backend.view.pinned != x.pinned {
			t.Errorf("%q: %q, pinned %t, want %q, %t", x.request, got, backend.view.pinned, x.reply, x.pinned)
		}
		session.ClearOutput()
	}
}

func (*changingView) BeginNonblocking()        {}
func (*changingView) EndNonblocking() *kv.Miss { return nil }
func (*changingView) ReadTables() bool         { return false }

func (*changingView) LimitReads(func(int) error) {}

func (*changingView) WatchEffort(kv.LongHandler) {}
func (*changingView) Effort() kv.Effort          { return 0 }
