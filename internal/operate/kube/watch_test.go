package kube

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
)

// TestSyncLabel checks that the label is written at the start, on a change and after a failed
// write, even if the role has changed back.
func TestSyncLabel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		roles := []string{"standby", "standby", "active", "active", "standby", "standby", "active"}
		poll := func() (role string) {
			if len(roles) == 0 {
				cancel()
				return "standby"
			}
			role, roles = roles[0], roles[1:]
			return role
		}
		var written []string
		set := func(_ context.Context, role string) error {
			if written = append(written, role); len(written) == 2 || len(written) == 3 {
				return errors.New("timeout")
			}
			return nil
		}
		syncLabel(ctx, poll, set, slog.New(slog.DiscardHandler))
		if want := []string{"standby", "active", "active", "standby", "active"}; !slices.Equal(written, want) {
			t.Errorf("wrote %v, want %v", written, want)
		}
	})
}
