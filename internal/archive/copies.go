package archive

import (
	"context"
	"errors"
	"fmt"
	"regexp"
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

// locate returns the id to use for a [File.Object], and the number of its next copy. It prefers the
// last copy, unless an earlier release has written the object again since.
func (a *Archive) locate(ctx context.Context, object string) (id string, next int, err error) {
	var last ObjectInfo
	number := 0
	prefix := objectName(object + ".")
	err = a.listAfter(ctx, prefix, "", func(name string, i ObjectInfo) (err error) {
		last = i
		number, err = strconv.Atoi(name[len(prefix):])
		return err
	})
	next = number + 1
	if err != nil || number == 0 {
		return object, next, err
	}
	original, err := a.store.Stat(ctx, a.objectKey(objectName(object)))
	if errors.Is(err, ErrNotFound) || (err == nil && !original.Modified.After(last.Modified)) {
		return copyID(object, number), next, nil
	}
	return object, next, err
}

func copyID(object string, number int) string { return fmt.Sprintf("%s.%08d", object, number) }

// statObject is [Archive.statReadable] for a [File.Object].
func (a *Archive) statObject(ctx context.Context, object string) (ObjectInfo, error) {
	id, _, err := a.locate(ctx, object)
	if err != nil {
		return ObjectInfo{}, err
	}
	return a.statReadable(ctx, objectName(id))
}

// DamagedObjects returns each [File.Object] that is noted as damaged and has not been replaced.
func (a *Archive) DamagedObjects(ctx context.Context, notes Notes) (map[string]bool, error) {
	damaged := map[string]bool{}
	for noted := range notes.Damaged {
		id, _, err := a.locate(ctx, contentOf(noted))
		if err != nil {
			return damaged, err
		}
		if id == noted {
			damaged[contentOf(id)] = true
		}
	}
	return damaged, nil
}
