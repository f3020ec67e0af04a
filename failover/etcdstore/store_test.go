package etcdstore

import (
	"errors"
	"testing"

	"repld/failover"
)

func TestDecode(t *testing.T) {
	for text, want := range map[string]error{
		`{"version":1,"nonce":"x","record":{"epoch":1,"holder":"a","sync":{},"reason":"","time":"2026-01-01T00:00:00Z","rev":1}}`: nil,
		`{"version":2,"nonce":"x","lease":1}`:            failover.ErrVersion,
		`{"version":1,"nonce":"x","more":1}`:             failover.ErrCorrupt,
		`{"version":1,"nonce":"x","record":{"epoch":1}}`: failover.ErrCorrupt,
		`what`: failover.ErrCorrupt,
	} {
		if _, err := decode([]byte(text)); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", text, err, want)
		}
	}
}
