package daemon

import (
	"errors"
	"fmt"
	"slices"

	"repld/internal/archive"
	"repld/internal/operate/config"
)

// CheckFiles validates the files, users and archives that c names, without contacting anything.
// Unless strict is set, problems that do not prevent a start are only warnings.
func CheckFiles(c *config.Config, strict bool) (warnings []string, err error) {
	for _, g := range c.GroupConfigs() {
		warning, err := checkConfiguredFiles(g)
		if warning != "" && !slices.Contains(warnings, warning) {
			warnings = append(warnings, warning)
		}
		if late := checkArchives(g); strict {
			err = errors.Join(err, late)
		} else if late != nil {
			warnings = append(warnings, late.Error())
		}
		if err != nil {
			return warnings, err // the next group would report the same errors
		}
	}
	return warnings, nil
}

// checkArchives validates the configured archive URLs and keys without contacting any store.
func checkArchives(c *config.Config) error {
	var errs []error
	for _, x := range []struct{ section, url, keyFile string }{
		{"archive", c.Archive.URL, c.Archive.KeyFile},
		{"ship", c.Ship.URL, c.Ship.KeyFile},
	} {
		if x.url == "" {
			continue
		}
		if err := errors.Join(archive.CheckURL(x.url), archive.CheckKeyFile(x.keyFile)); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", x.section, err))
		}
	}
	return errors.Join(errs...)
}
