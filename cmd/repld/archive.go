package main

import (
	"errors"
	"fmt"

	"repld/internal/archive"
	"repld/internal/operate/config"
)

// checkArchives validates the configured archive URLs and keys without contacting any store.
func checkArchives(c *config.Config) error {
	var errs []error
	for _, x := range []struct{ section, url, keyFile string }{{"archive", c.Archive.URL, c.Archive.KeyFile}, {"ship", c.Ship.URL, c.Ship.KeyFile}} {
		if x.url == "" {
			continue
		}
		if err := errors.Join(archive.CheckURL(x.url), archive.CheckKeyFile(x.keyFile)); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", x.section, err))
		}
	}
	return errors.Join(errs...)
}
