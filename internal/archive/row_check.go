package archive

import (
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"

	"repld/wal"
)

// A node may check the rows of a backup after it has written the manifest. The result is an object
// of its own, because a store may refuse to replace the manifest. Release 0.6.0 and earlier never
// list this folder.
const checksFolder = "checks"

var checkPattern = regexp.MustCompile(`^checks/\d{20}-[0-9a-f]{12}\.json$`)

func checkName(manifest string) string { return checksFolder + "/" + path.Base(manifest) }

// RowCheck is the result of decoding all rows of a backup.
type RowCheck struct {
	Digest  wal.Hash `json:"digest"`
	Problem string   `json:"problem,omitempty"` // empty if the rows are sound
}

// RecordRowCheck completes a backup that was created as [Backup.Unchecked].
func (a *Archive) RecordRowCheck(ctx context.Context, b Backup, c RowCheck) error {
	text, err := encodeChecksummed(c)
	if err != nil {
		return err
	}
	return a.putOnce(ctx, checkName(b.manifestName()), text)
}

// addRowCheck adds the recorded result to an unchecked backup, if there is a readable one.
func (a *Archive) addRowCheck(ctx context.Context, b *Backup) error {
	if !b.Unchecked {
		return nil
	}
	var c RowCheck
	r, err := a.get(ctx, checkName(b.manifestName()))
	if err == nil {
		defer r.Close()
		err = decodeChecksummed(r, &c)
	}
	if isUnusable(err) {
		return nil
	} else if err != nil {
		return err
	}
	b.Unchecked = false
	b.Digest, b.Problem = c.Digest, c.Problem
	return nil
}

// IsProven reports whether the rows of b have passed their check. Only then may b take the place of
// an older backup (R23).
func (b Backup) IsProven() bool { return !b.Unchecked && !b.IsRejected() }

// IsRejected reports whether the rows of b have failed their check. It is then read only by its id.
func (b Backup) IsRejected() bool { return b.Problem != "" }

func (b Backup) rejection() error {
	return fmt.Errorf("%w: the rows of backup %s are wrong (%s)", ErrDamaged, b.ID, b.Problem)
}

// removeRowChecks removes the results whose backups are gone. It lists them first, because each is
// written after its manifest.
func (e *expiry) removeRowChecks(ctx context.Context) error {
	var checks []string
	err := e.list(ctx, checksFolder, func(name string, _ ObjectInfo) error {
		checks = append(checks, name)
		return nil
	})
	if err != nil || len(checks) == 0 {
		return err
	}
	manifests, _, err := e.listManifests(ctx)
	for _, name := range checks {
		if err == nil && !slices.Contains(manifests, "backups/"+path.Base(name)) {
			err = e.removeIfAllowed(ctx, name)
		}
	}
	return err
}
