package devcluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"repld/internal/redis/datatypes"
	"repld/internal/redis/psyncclient"
)

// A new cluster has all modules enabled. An existing one stays as it is, because applications may
// store their data differently once they find a module.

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
	active := psyncclient.Source{Addr: c.active.Load().clientAddr}
	return psyncclient.WithConn(ctx, active, func(conn *psyncclient.Conn) error {
		for _, m := range datatypes.Modules() {
			if _, err := conn.Do("CONFIG", "SET", m.Param, "yes"); err != nil {
				return fmt.Errorf("enable %s: %w", m.Name, err)
			}
		}
		return os.Remove(c.newMark())
	})
}
