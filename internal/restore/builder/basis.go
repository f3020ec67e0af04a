package builder

import (
	"context"

	"repld/internal/archive"
	"repld/internal/restore/rules"
)

// BasisOf describes an archive as it is now.
func BasisOf(ctx context.Context, ar *archive.Archive) (b rules.Basis, err error) {
	if b.Histories, err = ar.Owners(ctx); err != nil {
		return b, err
	}
	if len(b.Histories) == 0 {
		b.Histories = []string{""}
	}
	b.End, err = ar.Latest(ctx)
	return b, err
}
