package settings

import "testing"

func TestSize(t *testing.T) {
	for text, want := range map[string]Size{"0": 0, "17": 17, "64MiB": 64 << 20, "1 GiB": 1 << 30, "5KB": 5000, "12B": 12, "1TiB": 1 << 40,
		"1G": 1 << 30, "64M": 64 << 20, "64Mi": 64 << 20, "64mib": 64 << 20, "64mb": 64e6, "512k": 512 << 10, "1.5GiB": 3 << 29, "2 g": 2 << 30} {
		got, err := ParseSize(text)
		if err != nil || got != want {
			t.Errorf("%s: %d, %v, want %d", text, got, err, want)
		}
		if again, err := ParseSize(got.String()); err != nil || again != got {
			t.Errorf("%s prints as %s", text, got)
		}
	}
	for _, text := range []string{"", "MiB", "-1", "1.3", "9999999999TiB", "1e6", "1,5G", "64 megs", "G"} {
		if got, err := ParseSize(text); err == nil {
			t.Errorf("%q was read as %d", text, got)
		}
	}
}
