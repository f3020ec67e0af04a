package switchover

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"repld/internal/operate/admin"
)

func TestSuspectedTargetIsRefused(t *testing.T) {
	got := errUnprepared("b", context.Canceled, fmt.Errorf("node b %w", errSuspected))
	if got.Code != admin.CodeRefused || got.Remedy == "" || !strings.Contains(got.Message, "node b does not answer") {
		t.Errorf("got %+v", got)
	}
	if got := errUnprepared("b", context.Canceled, context.Canceled); got.Code != admin.CodeFailed {
		t.Errorf("an interrupted request gets %+v", got)
	}
}
