package snapshot

import "context"

// Replace creates a checkpoint, even if the newest one has the same position, and adds its digest.
// Once that has read all rows, it drops every other checkpoint. After an error, those all remain.
func (r *Ring) Replace(ctx context.Context) (Checkpoint, error) {
	return r.describe(r.exclusively(ctx, func(ctx context.Context) (*ringEntry, error) {
		e, err := r.create(ctx, createAnyway)
		if err != nil {
			return nil, err
		}
		c, _ := r.describe(e, nil) // the caller reports if it was dropped
		err = r.addDigest(ctx, e)
		if err != nil {
			r.dropMatching(func(m Manifest) bool { return m.ID == c.ID })
		} else if _, err = r.describe(e, nil); err == nil {
			r.dropMatching(func(m Manifest) bool { return m.ID != c.ID })
		}
		return e, err
	}))
}
