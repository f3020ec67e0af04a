package devcluster

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

func (c *cluster) newMark() string { return filepath.Join(c.o.Dir, "new") }

// markIfNew is called before the nodes start. The mark outlasts an interrupted first start.
func (c *cluster) markIfNew() error {
	if _, err := os.Stat(c.nodes[0].dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.WriteFile(c.newMark(), nil, 0o600)
}

func (c *cluster) setUpIfNew(ctx context.Context) error {
	if _, err := os.Stat(c.newMark()); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := c.o.SetUp(ctx, c.active.Load().clientAddr); err != nil {
		return err
	}
	return os.Remove(c.newMark())
}
