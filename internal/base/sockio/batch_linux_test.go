//go:build integration && !portable

package sockio

import (
	"fmt"
	"testing"

	"golang.org/x/sys/unix"
)

// TestBatch checks that each call in a batch has the same result as on its own, even after a call
// that the kernel rejects, and without AIO.
func TestBatch(t *testing.T) {
	for _, known := range []bool{true, false} {
		b := NewBatch()
		if b.ctx == nil {
			t.Log("this kernel has no AIO")
		}
		if !known {
			b.Close()
		}
		defer b.Close()
		open := func(i int) (near, far int) {
			p, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = unix.Close(p[0]) })
			if i%4 == 3 {
				_ = unix.Close(p[1])
			} else {
				t.Cleanup(func() { _ = unix.Close(p[1]) })
			}
			return p[0], p[1]
		}
		var near, far [MaxBatch]int
		for i := range near {
			near[i], far[i] = open(i)
		}
		near[50] = -1
		check := func(what string, want func(i int) (int, error)) {
			t.Helper()
			told := 0
			b.Do(func(i, n int, err error) {
				if wantN, wantErr := want(i); i != told || n != wantN || err != wantErr {
					t.Errorf("AIO %t, %s %d: %d, %v, want %d, %v", known, what, i, n, err, wantN, wantErr)
				}
				told++
			})
			if told != MaxBatch {
				t.Errorf("%s: %d results", what, told)
			}
		}
		var sent, got [MaxBatch][]byte
		for i := range near {
			sent[i] = fmt.Appendf(nil, "to %d", i)
			b.Send(uintptr(near[i]), sent[i])
		}
		check("send", func(i int) (int, error) {
			switch {
			case i == 50:
				return 0, unix.EBADF
			case i%4 == 3:
				return 0, unix.EPIPE
			}
			return len(sent[i]), nil
		})
		for i := range far {
			if i%4 != 3 {
				buf := make([]byte, 100)
				if n, _ := unix.Read(far[i], buf); i != 50 && string(buf[:max(n, 0)]) != string(sent[i]) {
					t.Errorf("%d has got %q", i, buf[:max(n, 0)])
				}
			}
			if i%4 == 1 {
				if _, err := unix.Write(far[i], sent[i]); err != nil {
					t.Fatal(err)
				}
			}
			got[i] = make([]byte, 100)
			b.Recv(uintptr(near[i]), got[i])
		}
		check("recv", func(i int) (int, error) {
			switch {
			case i == 50:
				return 0, unix.EBADF
			case i%4 == 3:
				return 0, nil
			case i%4 == 1:
				return len(sent[i]), nil
			}
			return 0, unix.EAGAIN
		})
		for i := 1; i < MaxBatch; i += 4 {
			if string(got[i][:len(sent[i])]) != string(sent[i]) {
				t.Errorf("from %d: %q", i, got[i])
			}
		}
		b.Do(func(int, int, error) { t.Error("an empty batch has results") })
	}
}
