package archive

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// The empty object history/ID labels the archive with the id of its history (R23). It is separate
// from about.json, which earlier releases rewrite without the fields that they do not know.
const historyFolder = "history"

var labelPattern = regexp.MustCompile(`^history/[A-Z2-7-]{1,64}$`)

// ErrForeign means that the archive belongs to another history, or holds more than one.
var ErrForeign = errors.New("the archive holds another history")

// HistoryID returns the id of the archive's history, by its label and the given backups. It returns
// "" if none has an id, as in an archive of an earlier release, and ErrForeign if they disagree.
func (a *Archive) HistoryID(ctx context.Context, backups ...Backup) (string, error) {
	ids, err := a.historyIDs(ctx, backups)
	if err != nil {
		return "", err
	}
	switch len(ids) {
	case 0:
		return "", nil
	case 1:
		return ids[0], nil
	}
	return "", fmt.Errorf("%w: it mixes %s; move all but one out of %s (replctl backup list -o json names the history of each backup)",
		ErrForeign, strings.Join(ids, " and "), a.objectKey(""))
}

func (a *Archive) historyIDs(ctx context.Context, backups []Backup) (ids []string, err error) {
	err = a.list(ctx, historyFolder, func(name string, _ ObjectInfo) error {
		ids = append(ids, strings.TrimPrefix(name, historyFolder+"/"))
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the history id of the archive: %w", err)
	}
	for _, b := range backups {
		if b.History != "" && !slices.Contains(ids, b.History) {
			ids = append(ids, b.History)
		}
	}
	return ids, nil
}

// Owners returns the ids of all histories that have written to the archive. It reads the backups
// only if the label has expired.
func (a *Archive) Owners(ctx context.Context) ([]string, error) {
	if ids, err := a.historyIDs(ctx, nil); ids != nil || err != nil {
		return ids, err
	}
	backups, err := a.Backups(ctx)
	if err != nil && !SkipsBackups(err) {
		return nil, err
	}
	return a.historyIDs(ctx, backups)
}

// MatchHistoryID is History for a node of the history id. It returns ErrForeign if both ids are
// known and differ.
func (a *Archive) MatchHistoryID(ctx context.Context, id string, backups ...Backup) (string, error) {
	have, err := a.HistoryID(ctx, backups...)
	if have != "" && id != "" && have != id {
		return "", fmt.Errorf("%w, %s, than this node, which has %s", ErrForeign, have, id)
	}
	return have, err
}

// ClaimForHistory labels the archive with id, or renews that label. It returns ErrForeign if the
// archive has another one. Stores offer no compare-and-set, so it looks again after it has
// written: of two concurrent claims, at most one succeeds.
func (a *Archive) ClaimForHistory(ctx context.Context, id string) error {
	name := historyFolder + "/" + id
	if !labelPattern.MatchString(name) {
		return fmt.Errorf("%q is not a history id", id)
	}
	if _, err := a.MatchHistoryID(ctx, id); err != nil {
		return err
	}
	if i, err := a.store.Stat(ctx, a.objectKey(name)); err == nil {
		return a.renewPlain(ctx, name, i, nil)
	} else if !errors.Is(err, ErrNotFound) {
		return err
	}
	if err := a.putEmpty(ctx, name); err != nil {
		return err
	}
	_, err := a.MatchHistoryID(ctx, id)
	if errors.Is(err, ErrForeign) {
		return errors.Join(err, a.store.Delete(ctx, a.objectKey(name)))
	}
	return err
}
