package archive

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"repld/internal/base/secret"
)

// Location names one archive in a store.
type Location struct{ Cluster, Group string }

// Find returns the archives in a store, which requires listing all of its objects. A non-empty
// cluster limits the search. Find returns ErrNotFound if there is no archive.
func Find(ctx context.Context, url, cluster string) ([]Location, error) {
	s, err := OpenStore(url)
	if err != nil {
		return nil, err
	}
	prefix, of := "", ""
	if cluster != "" {
		prefix, of = cluster+"/", " of cluster "+cluster
	}
	var all []Location
	err = s.List(ctx, prefix, func(i ObjectInfo) error {
		parts := strings.SplitN(i.Key, "/", 3)
		if len(parts) < 3 || parts[2] != metadataName && !isArchiveObject(parts[2]) {
			return nil
		}
		if p := (Location{parts[0], parts[1]}); !slices.Contains(all, p) {
			all = append(all, p)
		}
		return nil
	})
	if err == nil && len(all) == 0 {
		err = fmt.Errorf("there is no archive%s at %s: %w", of, secret.RedactURL(url), ErrNotFound)
	}
	return all, err
}
