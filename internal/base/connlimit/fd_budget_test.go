package connlimit

import "testing"

func TestOnlyAnAmpleLimitReservesMore(t *testing.T) {
	for limit, want := range map[int]int{1024: 256, 65536: 4096, 262144: 4096, 524288: 69632} {
		if connections, reserved := splitFDLimit(limit); reserved != want || connections != limit-want {
			t.Errorf("of %d: %d for connections and %d reserved, want %d", limit, connections, reserved, want)
		}
	}
}
