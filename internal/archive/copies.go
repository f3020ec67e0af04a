package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// If a backup must replace an object and the store refuses, it uploads a numbered copy. Manifests
// name only the content, so a copy also serves older backups, and their format stays the same.
// Release 0.4.0 and earlier never list this folder.
//
// The id of an object is HASH, and that of a copy is HASH.N.
const copiesFolder = "copies"

var copyPattern = regexp.MustCompile(`^copies/[0-9a-f]{64}\.\d{8}$`)

// objectName returns the name of an object or a copy.
func objectName(id string) string {
	if id != contentOf(id) {
		return copiesFolder + "/" + id
	}
	return "objects/" + id[:2] + "/" + id
}

// contentOf returns the [File.Object] of an id.
func contentOf(id string) string {
	object, _, _ := strings.Cut(id, ".")
	return object
}

// locate returns the ids that may have the content of a [File.Object]: its copies, the last one
// first, and then the object itself. It also returns the number of the next copy.
func (a *Archive) locate(ctx context.Context, object string) (ids []string, next int, err error) {
	ids = []string{object}
	number := 0
	prefix := objectName(object + ".")
	err = a.listAfter(ctx, prefix, "", func(name string, _ ObjectInfo) (err error) {
		number, err = strconv.Atoi(name[len(prefix):])
		ids = append(ids, copyID(object, number))
		return err
	})
	slices.Reverse(ids)
	return ids, number + 1, err
}

// tryCopies calls use for each id of an object, until one is not damaged, cold or missing. If all
// are, it returns the first error.
func (a *Archive) tryCopies(ctx context.Context, object string, use func(id string) error) error {
	ids, _, first := a.locate(ctx, object)
	if first != nil {
		return first
	}
	for _, id := range ids {
		err := use(id)
		if !isUnusable(err) {
			return err
		}
		first = cmp.Or(first, err)
	}
	return first
}

func isUnusable(err error) bool {
	return errors.Is(err, ErrDamaged) || errors.Is(err, ErrCold) || errors.Is(err, ErrNotFound)
}

func copyID(object string, number int) string { return fmt.Sprintf("%s.%08d", object, number) }

// statObject describes a readable copy of a file's object that has the right size.
func (a *Archive) statObject(ctx context.Context, f File) (i ObjectInfo, err error) {
	err = a.tryCopies(ctx, f.Object, func(id string) (err error) {
		i, err = a.statReadable(ctx, objectName(id))
		if want := a.storedSize(f.Size); err == nil && i.Size != want {
			err = fmt.Errorf("%w: object %s has %d bytes, want %d", ErrDamaged, id, i.Size, want)
		}
		return err
	})
	return i, err
}

// DamagedObjects returns each [File.Object] that is noted as damaged and has no other copy.
func (a *Archive) DamagedObjects(ctx context.Context, notes Notes) (map[string]bool, error) {
	damaged := map[string]bool{}
	for noted := range notes.Damaged {
		err := a.tryCopies(ctx, contentOf(noted), func(id string) error {
			if notes.Damaged[id] {
				return ErrDamaged
			}
			_, err := a.statReadable(ctx, objectName(id))
			return err
		})
		if isUnusable(err) {
			damaged[contentOf(noted)] = true
		} else if err != nil {
			return damaged, err
		}
	}
	return damaged, nil
}
