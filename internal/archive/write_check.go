package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"
)

// CheckWritable checks that a node can write to the store by creating, listing and deleting a small
// object. A locked store keeps that object. It does not create a missing directory.
func CheckWritable(ctx context.Context, text, node string) error {
	s, err := OpenStore(text)
	if err != nil {
		return err
	}
	if u, err := url.Parse(text); err == nil && u.Scheme == "file" {
		if _, err := os.Stat(u.Path); err != nil {
			return fmt.Errorf("archive: %w", err)
		}
	}
	key := "try/" + node + "-" + rand.Text()
	body := time.Now().UTC().Format(time.RFC3339)
	if err := s.Put(ctx, key, strings.NewReader(body), int64(len(body))); err != nil {
		return err
	}
	listErr := s.List(ctx, key, "", func(ObjectInfo) error { return nil })
	if err := s.Delete(ctx, key); err != nil && !IsRefused(err) {
		return fmt.Errorf("%s was written but cannot be removed, so expiring backups would fail: %w", key, err)
	}
	return listErr
}

// CheckFolder checks that this process could begin the archive, if that is in a directory. It
// leaves nothing behind, and does not contact a bucket.
func CheckFolder(o Options) error {
	u, err := parseURL(o.URL)
	if err != nil || u.Scheme != "file" {
		return err
	}
	dir := filepath.FromSlash(path.Join(u.Path, o.Cluster, o.Group))
	for dir != filepath.Dir(dir) {
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		dir = filepath.Dir(dir)
	}
	probe, err := os.MkdirTemp(dir, tmpPrefix)
	if err != nil {
		return fmt.Errorf("%s cannot be written: %w", dir, cmp.Or(errors.Unwrap(err), err))
	}
	_ = os.Remove(probe) // listings skip an empty folder
	return nil
}
