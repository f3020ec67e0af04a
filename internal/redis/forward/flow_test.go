package forward

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/base/membudget"
)

// nextWrite returns the bytes of data, by channel, in the next write of a Mux without a stream.
func nextWrite(m *Mux) map[uint64]int {
	synctest.Wait()
	frames, _ := m.out.next(nil)
	r, sizes := newFrameReader(bytes.NewReader(frames)), map[uint64]int{}
	for f, err := readFrame(r); err == nil; f, err = readFrame(r) {
		sizes[f.channel] += len(f.bytes)
	}
	return sizes
}

// keepWriting opens channels that write messages of size bytes until m ends, with a wide window.
func keepWriting(t *testing.T, m *Mux, channels, size int) {
	message := make([]byte, size)
	for range channels {
		c := mustOpen(t, m)
		c.out.window = maxWindow
		go func() {
			for err := error(nil); err == nil; {
				_, err = c.Write(message)
			}
		}()
	}
}

// R29: on a full stream, every channel sends in every round, whatever the size of its messages.
func TestChannelsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMux(nil, MuxOptions{})
		defer m.stopWriting()
		const writesPerRound = 4
		const short, long = writesPerRound * shortShare / maxFrame, writesPerRound * longShare / maxFrame
		keepWriting(t, m, short, maxFrame)
		keepWriting(t, m, long, 2*maxFrame)
		nextWrite(m) // its short messages needed no turn
		for round := range 3 {
			served := map[uint64]bool{}
			for range writesPerRound {
				for id := range nextWrite(m) {
					served[id] = true
				}
			}
			if len(served) != short+long {
				t.Errorf("round %d has served %d of %d channels", round, len(served), short+long)
			}
		}
	})
}

func TestShortMessagePassesLongOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMux(nil, MuxOptions{})
		defer m.stopWriting()
		keepWriting(t, m, 100, maxWindow)
		nextWrite(m)
		c := mustOpen(t, m)
		if !c.tryWrite(make([]byte, maxFrame)) || nextWrite(m)[c.id] != maxFrame {
			t.Error("the message is not in the next write")
		}
	})
}

// R29: a channel that is not read holds one window, which is charged, and delays no other.
func TestUnreadChannelHoldsOneWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := MuxOptions{Memory: membudget.New(membudget.Options{Total: 1 << 30})}
		m, _ := muxTo(t, o, func(c *Channel) { _, _ = c.Write(make([]byte, 2*maxWindow)) })
		c := mustOpen(t, m)
		expectHeld := func(unread int, charged int64) {
			t.Helper()
			synctest.Wait()
			if n := o.Memory.Usage().Used(); c.unreadBytes() != unread || n != charged {
				t.Errorf("%d bytes are unread and %d charged, want %d and %d", c.unreadBytes(), n, unread, charged)
			}
		}
		if n, err := io.Copy(io.Discard, mustOpen(t, m)); n != 2*maxWindow || err != nil {
			t.Errorf("the other channel got %d bytes and %v", n, err)
		}
		expectHeld(initialWindow, initialWindow)
		const message = 1 << 20
		c.expect(message)
		expectHeld(initialWindow+message, initialWindow)
		if _, err := io.CopyN(io.Discard, c, message); err != nil {
			t.Fatal(err)
		}
		expectHeld(initialWindow, initialWindow)
		c.expect(2 * maxWindow)
		expectHeld(maxWindow, 0)
		c = mustOpen(t, m)
		synctest.Wait()
		_ = c.Close()
		expectHeld(initialWindow, 0)
	})
}

// R21: after a write has failed, the peer gets neither its rest nor another message.
func TestEverythingThatEndsAWriteStopsItsBytes(t *testing.T) {
	for name, end := range map[string]func(near, far *Channel){
		"end":        func(near, _ *Channel) { _ = near.CloseWrite() },
		"close":      func(near, _ *Channel) { _ = near.Close() },
		"stream":     func(near, _ *Channel) { _ = near.Stream().Close() },
		"peer close": func(_, far *Channel) { _ = far.Close() },
		"deadline": func(near, _ *Channel) {
			_ = near.SetWriteDeadline(time.Now())
			_ = near.SetWriteDeadline(time.Time{})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			accepted := make(chan *Channel)
			m, _ := muxTo(t, MuxOptions{}, func(c *Channel) {
				accepted <- c
				<-t.Context().Done()
			})
			near := mustOpen(t, m)
			far := <-accepted
			time.AfterFunc(time.Second, func() { end(near, far) })
			n, err := near.Write(make([]byte, initialWindow+1))
			far.expect(maxWindow)
			synctest.Wait()
			if n != initialWindow || !errors.Is(err, ErrNotSent) || far.unreadBytes() != n {
				t.Errorf("%s: wrote %d bytes with error %v, and %d have arrived", name, n, err, far.unreadBytes())
			}
			if near.tryWrite([]byte("x")) {
				t.Errorf("%s: a later write has succeeded", name)
			}
		})
	}
}
