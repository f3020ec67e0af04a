package daemon

import (
	"log/slog"
	"regexp"
	"strings"
	"testing"

	"repld/internal/operate/config"
)

func TestBudgetIsLogged(t *testing.T) {
	var c config.Config
	c.Limits.Memory = 256 << 20
	var text strings.Builder
	logMemoryBudget(slog.New(slog.NewTextHandler(&text, nil)), &c, newMemoryBudget(Options{}, &c), 7)
	want := regexp.MustCompile(`total="256.* from=limits.memory .*working="160.* max_clients=7`)
	if !want.MatchString(text.String()) {
		t.Error(text.String())
	}
}
