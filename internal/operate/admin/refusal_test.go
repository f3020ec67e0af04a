package admin_test

import (
	"fmt"
	"testing"

	"repld/internal/operate/admin"
)

// The messages are those of 0.4.0.
func TestReasonOfOlderNode(t *testing.T) {
	for e, want := range map[admin.Error]string{
		{Code: admin.CodeUsage, Message: "no such path: /v1/failback"}:                              admin.ReasonUnknownPath,
		{Code: admin.CodeUsage, Message: `node "x" is a member of no group; see replctl node list`}: admin.ReasonNoGroup,
		{Code: admin.CodeRefused, Message: "the state is not empty: database 0 has 3 keys"}:         admin.ReasonNotEmpty,
		{Code: admin.CodeRefused, Message: "the state is not empty", Reason: "other"}:               "other",
		{Code: admin.CodeFailed, Message: "the state is not empty"}:                                 "",
	} {
		if got := admin.ReasonOf(fmt.Errorf("wrapped: %w", &e)); got != want {
			t.Errorf("%+v has the reason %q, want %q", e, got, want)
		}
	}
}
