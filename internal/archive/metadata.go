package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"repld/internal/base/secret"
)

// metadataName is the only object whose name does not identify its content.
const metadataName = "about.json"

// metadata describes how to read the other objects.
type metadata struct {
	Format  int       `json:"format"`
	Cluster string    `json:"cluster"`
	Group   string    `json:"group"`
	Key     string    `json:"key,omitempty"` // fingerprint of the key, empty if not encrypted
	Created time.Time `json:"created"`
}

// openMetadata reads about.json and checks it against the options. If a lifecycle rule has deleted
// it or moved it to cold storage, the other objects show that the archive exists.
func (a *Archive) openMetadata(ctx context.Context, fingerprint string) error {
	o := a.o
	var err error
	if a.encodedMetadata, err = encodeChecksummed(metadata{Format: Format, Cluster: o.Cluster, Group: o.Group, Key: fingerprint, Created: time.Now().UTC()}); err != nil {
		return err
	}
	err = a.readMetadata(ctx, fingerprint)
	cold := errors.Is(err, ErrCold)
	if !cold && !errors.Is(err, ErrNotFound) {
		return err
	}
	there, leftErr := a.hasObjects(ctx)
	if !there && leftErr == nil && o.Generation > 1 { // it begins with its label
		var labels []string
		labels, leftErr = a.historyIDs(ctx, nil)
		there = len(labels) > 0
	}
	switch {
	case leftErr != nil:
		return leftErr
	case o.Create && !cold:
		return a.createMetadata(ctx, fingerprint)
	case there || cold:
		return nil
	}
	return fmt.Errorf("there is no archive of cluster %s, group %s at %s: %w",
		o.Cluster, o.Group, secret.RedactURL(o.URL), err)
}

// createMetadata writes about.json. In a locked store, the first of two writers wins.
func (a *Archive) createMetadata(ctx context.Context, fingerprint string) error {
	err := a.writeMetadata(ctx)
	if IsRefused(err) {
		if readErr := a.readMetadata(ctx, fingerprint); !errors.Is(readErr, ErrNotFound) {
			return readErr
		}
	}
	return err
}

func (a *Archive) storedMetadata(ctx context.Context) (have metadata, err error) {
	r, err := a.store.Get(ctx, a.objectKey(metadataName))
	if err != nil {
		return have, err
	}
	defer r.Close()
	if err := decodeChecksummed(r, &have); err != nil {
		return have, fmt.Errorf("about.json of the archive: %w", err)
	}
	return have, nil
}

func (a *Archive) readMetadata(ctx context.Context, fingerprint string) error {
	o := a.o
	have, err := a.storedMetadata(ctx)
	if err != nil {
		return err
	}
	switch {
	case !slices.Contains([]int{Format, formatSuperseded, formatSupersededDefault}, have.Format):
		return fmt.Errorf("%w: found %d, this version supports %d", ErrVersion, have.Format, Format)
	case have.Cluster != o.Cluster || have.Group != o.Group:
		return fmt.Errorf("about.json of the archive: %w: it belongs to cluster %q, group %q", ErrDamaged, have.Cluster, have.Group)
	case have.Key != "" && fingerprint == "":
		return fmt.Errorf("%w: the archive is encrypted with key %s, and no key file is given", ErrKey, have.Key)
	case have.Key == "" && fingerprint != "":
		return fmt.Errorf("%w: the archive is not encrypted, but a key file is given", ErrKey)
	case have.Key != fingerprint:
		return fmt.Errorf("%w: the archive uses key %q, but the key file holds %q", ErrKey, have.Key, fingerprint)
	}
	a.encodedMetadata, err = encodeChecksummed(have)
	return err
}

func (a *Archive) writeMetadata(ctx context.Context) error {
	return a.putPlain(ctx, metadataName, a.encodedMetadata)
}

// refreshMetadata rewrites about.json if it is missing, or old enough for a lifecycle rule to
// delete it soon.
func (a *Archive) refreshMetadata(ctx context.Context) error {
	i, err := a.store.Stat(ctx, a.objectKey(metadataName))
	if err == nil {
		return a.renewPlain(ctx, metadataName, i, a.encodedMetadata)
	}
	if !errors.Is(err, ErrNotFound) {
		return err
	}
	// A missing bucket fails, but an unmounted directory looks empty.
	_, bucket := a.store.(*remoteStore)
	there, leftErr := a.hasObjects(ctx)
	if leftErr != nil {
		return leftErr
	}
	if !there && !bucket {
		return fmt.Errorf("the archive has disappeared; check that its disk is mounted: %w", err)
	}
	if err := a.writeMetadata(ctx); !IsRefused(err) { // a concurrent upload may have written it
		return err
	}
	return nil
}

// ageMagic is the prefix of all data encrypted with age.
const ageMagic = "age-encryption.org/"

// hasObjects reports whether the archive has objects other than about.json. It returns ErrKey if
// they do not match the configured key.
func (a *Archive) hasObjects(ctx context.Context) (bool, error) {
	sample := "" // in cold storage only if all are
	for _, folder := range []string{"backups", "log", "objects"} {
		err := a.list(ctx, folder, func(name string, i ObjectInfo) error {
			sample = name
			if i.Cold {
				return nil
			}
			return ErrStop
		})
		if errors.Is(err, ErrStop) {
			break
		}
		if err != nil {
			return false, err
		}
	}
	if sample == "" {
		return false, nil
	}
	return true, a.checkKeyAgainst(ctx, sample)
}

// checkKeyAgainst checks that the configured key matches the named object.
func (a *Archive) checkKeyAgainst(ctx context.Context, name string) error {
	c, err := a.get(ctx, name)
	if errors.Is(err, ErrDamaged) {
		return fmt.Errorf("%w: the archive was not encrypted with this key: %w", ErrKey, err)
	}
	if err != nil {
		return err
	}
	defer c.Close()
	head := make([]byte, len(ageMagic))
	if _, err := io.ReadFull(c, head); err == nil && string(head) == ageMagic {
		return fmt.Errorf("%w: the archive is encrypted, and no key file is given", ErrKey)
	}
	return c.err
}
