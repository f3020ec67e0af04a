package migrate

import (
	"testing"

	"repld/internal/redis/psyncclient"
)

func TestHandBackCommandKeepsTheLogin(t *testing.T) {
	s := psyncclient.Source{Addr: "old:6379", User: "mover", TLS: true, PasswordFile: "/a b", CA: "/ca"}
	const want = `replctl import rediss://mover@old:6379 --hand-back --password-file "/a b" --ca "/ca"`
	if got := handBackCommand(s); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
