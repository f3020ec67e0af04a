package config

import (
	"testing"

	"repld/internal/base/platform"
)

func TestAutoCache(t *testing.T) {
	for memory, want := range map[int64]string{0: "160MiB", 32 << 20: "16MiB", 1<<30 + 12345: "256MiB", 64 << 30: "16GiB"} {
		if got := autoCache(memory).String(); got != want {
			t.Errorf("%d bytes of memory: %s, want %s", memory, got, want)
		}
	}
	var c Config
	for _, f := range fields(&c) {
		if f.Value.Type() == typeSize && (f.setText("auto") == nil) != (f.Key == "state.cache") {
			t.Errorf("%s: only state.cache accepts auto", f.Key)
		}
	}
	if want := autoCache(platform.Memory()); c.State.Cache != want {
		t.Errorf("auto is %v, want %v", c.State.Cache, want)
	}
}
