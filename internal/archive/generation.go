package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
)

// A group that is restored into its own cluster begins a new history under the same names. Each
// history has a generation of the archive, so that none is mixed with another (R23) and no
// configuration has to change.

const generationsFolder = "generations/"

// formatSuperseded replaces [Format] in about.json of a generation that has a successor. Releases
// that know no generations then refuse the archive, instead of restoring the replaced history.
const formatSuperseded = 101

// formatSupersededDefault does the same for the group default, in which release 0.4.0 looks for no
// generations.
const formatSupersededDefault = 102

// generationFolder returns the folder of a generation, relative to that of the group.
func generationFolder(n int) string {
	if n < 2 {
		return ""
	}
	return generationsFolder + strconv.Itoa(n)
}

// splitGeneration splits a name below the folder of a group into the generation and the rest.
func splitGeneration(name string) (n int, rest string) {
	number, rest, _ := strings.Cut(strings.TrimPrefix(name, generationsFolder), "/")
	if n, _ = strconv.Atoi(number); n < 2 || name != generationFolder(n)+"/"+rest {
		return 1, name
	}
	return n, rest
}

// Generation returns the number of the archive among those of its group, from 1.
func (a *Archive) Generation() int { return a.o.Generation }

// Superseded reports whether a later generation has begun.
func (a *Archive) Superseded(ctx context.Context) (bool, error) {
	newest, err := a.newestGeneration(ctx)
	return newest > a.o.Generation, err
}

// newestGeneration needs one listing for each generation.
func (a *Archive) newestGeneration(ctx context.Context) (int, error) {
	newest, base := 1, path.Join(a.o.Cluster, a.o.Group)+"/"
	for after := ""; ; {
		err := a.store.List(ctx, base+generationsFolder, after, func(i ObjectInfo) error {
			n, name := splitGeneration(strings.TrimPrefix(i.Key, base))
			if n < 2 || name != metadataName && !isArchiveObject(name) {
				return nil
			}
			// Sorts after all its names.
			newest, after = max(newest, n), base+generationFolder(n)+"/~"
			return ErrStop
		})
		if !errors.Is(err, ErrStop) {
			return newest, err
		}
	}
}

// BeginGeneration creates and opens the generation after this one, for the history id. Its label is
// its first object, so that no node of another history can find it empty and claim it.
func (a *Archive) BeginGeneration(ctx context.Context, id string) (*Archive, error) {
	label := historyFolder + "/" + id
	if !labelPattern.MatchString(label) {
		return nil, fmt.Errorf("%q is not a history id", id)
	}
	next := &Archive{o: a.o, store: a.store}
	next.o.Generation++
	next.o.Create = true
	if _, err := next.MatchHistoryID(ctx, id); err != nil {
		return nil, err
	}
	var about metadata
	if err := decodeChecksummed(bytes.NewReader(a.encodedMetadata), &about); err != nil {
		return nil, err
	}
	about.Format = formatSuperseded
	if a.o.Group == "default" {
		about.Format = formatSupersededDefault
	}
	text, err := encodeChecksummed(about)
	if err == nil {
		err = a.putPlain(ctx, metadataName, text)
	}
	if err != nil && !IsRefused(err) { // only earlier releases need the mark
		return nil, err
	}
	if err := next.ensureEmpty(ctx, label); err != nil {
		return nil, err
	}
	if next, err = Open(ctx, next.o); err != nil {
		return nil, err
	}
	return next, next.recordReplaced(ctx, id)
}
