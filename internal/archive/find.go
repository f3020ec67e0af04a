package archive

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"repld/internal/base/secret"
)

// Location names one archive in a store.
type Location struct{ Cluster, Group string }

// Find returns the archives in a store, with one listing for each. A non-empty cluster limits the
// search. Find returns ErrNotFound if there is no archive.
func Find(ctx context.Context, url, cluster string) ([]Location, error) {
	return FindWaiting(ctx, url, cluster, nil)
}

// FindWaiting is like [Find], with [Options.OnWait].
func FindWaiting(ctx context.Context, url, cluster string, onWait func(string)) ([]Location, error) {
	s, err := openStore(url, onWait)
	if err != nil {
		return nil, err
	}
	prefix, of := "", ""
	if cluster != "" {
		prefix, of = cluster+"/", " of cluster "+cluster
	}
	var all []Location
	for after := ""; ; {
		err = s.List(ctx, prefix, after, func(i ObjectInfo) error {
			parts := strings.SplitN(i.Key, "/", 3)
			if len(parts) < 3 {
				return nil
			}
			if _, name := splitGeneration(parts[2]); name != metadataName && !isArchiveObject(name) {
				return nil
			}
			all = append(all, Location{parts[0], parts[1]})
			after = parts[0] + "/" + parts[1] + "/~" // sorts after all names in that archive
			return ErrStop
		})
		if !errors.Is(err, ErrStop) {
			break
		}
	}
	if err == nil && len(all) == 0 {
		err = fmt.Errorf("there is no archive%s at %s: %w", of, secret.RedactURL(url), ErrNotFound)
	}
	return all, err
}
