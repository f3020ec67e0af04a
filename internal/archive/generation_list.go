package archive

import (
	"context"
	"fmt"

	"repld/wal"
)

// GenerationInfo describes a generation. Its Began is also set if it has no parent.
type GenerationInfo struct {
	Number int `json:"generation"`
	Link
	Histories []string     `json:"histories"`
	End       wal.Position `json:"end,omitzero"`
	Backups   int          `json:"backups"`
	Bytes     int64        `json:"bytes"` // as stored
	Deleted   bool         `json:"deleted,omitempty"`
}

// dataFolders hold the backups and the log. An object refers only to later folders.
func dataFolders() []string { return []string{"backups", "log", "objects", copiesFolder, checksFolder} }

// Generations describes all generations of the group, the oldest first.
func (a *Archive) Generations(ctx context.Context) (all []GenerationInfo, err error) {
	newest, err := a.newestGeneration(ctx)
	if err != nil {
		return nil, err
	}
	for n := 1; n <= newest; n++ {
		info, err := a.generation(n).describe(ctx)
		if err != nil {
			return nil, fmt.Errorf("generation %d: %w", n, err)
		}
		all = append(all, info)
	}
	return all, nil
}

func (a *Archive) describe(ctx context.Context) (GenerationInfo, error) {
	entry, err := a.readChain(ctx)
	g := GenerationInfo{Number: a.Generation(), Link: entry.Link, Deleted: entry.deleted}
	if err != nil {
		return g, err
	}
	if g.Began, err = a.began(ctx); err != nil {
		return g, err
	}
	if g.Histories, err = a.Owners(ctx); err != nil {
		return g, err
	}
	if g.End, err = a.Latest(ctx); err != nil {
		return g, err
	}
	for _, folder := range dataFolders() {
		err := a.list(ctx, folder, func(name string, i ObjectInfo) error {
			g.Bytes += i.Size
			if backupPattern.MatchString(name) {
				g.Backups++
			}
			return nil
		})
		if err != nil {
			return g, err
		}
	}
	return g, nil
}
