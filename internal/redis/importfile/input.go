package importfile

import (
	"bufio"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"repld/internal/redis/aof"
	"repld/internal/redis/rdb"
)

const manifestExt = ".manifest"

// partName matches the names that Redis gives to the files of an appendonlydir.
var partName = regexp.MustCompile(`\.\d+\.(base|incr)\.aof(\.gz|\.zst)?$`)

// resolve returns the files that name stands for, and whether they come from a manifest.
func resolve(name string) (paths []string, multiPart bool, err error) {
	info, err := os.Stat(name)
	switch {
	case err != nil:
		return nil, false, err
	case info.IsDir():
		found := manifestsIn(name)
		if len(found) != 1 {
			return nil, false, fmt.Errorf("%w, but %d: %s", ErrDirectory, len(found), directoryAdvice(name))
		}
		paths, err = readManifest(found[0])
		return paths, true, err
	case filepath.Ext(name) == manifestExt:
		paths, err = readManifest(name)
		return paths, true, err
	case partName.MatchString(name):
		return nil, false, rdb.ErrAOFPart
	}
	// A base file that Redis took over from an older version keeps its name.
	for _, manifest := range manifestsIn(filepath.Dir(name)) {
		if listed, _ := readManifest(manifest); slices.Contains(listed, filepath.Clean(name)) {
			return nil, false, rdb.ErrAOFPart
		}
	}
	return []string{name}, false, nil
}

// ErrDirectory is returned for a directory that is not an appendonlydir.
var ErrDirectory = errors.New("the directory does not have one readable AOF manifest")

// directoryAdvice says what to import instead of dir, which may be the data directory of Redis.
// There, the AOF is what Redis itself loads if it is enabled.
func directoryAdvice(dir string) string {
	var aofs, dumps []string
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		switch path := filepath.Join(dir, entry.Name()); {
		case entry.IsDir() && len(manifestsIn(path)) == 1, entry.Name() == "appendonly.aof":
			aofs = append(aofs, path)
		case filepath.Ext(path) == ".rdb" && !partName.MatchString(path):
			dumps = append(dumps, path)
		}
	}
	switch {
	case len(aofs) > 0 && len(dumps) > 0:
		return fmt.Sprintf("import %s if Redis ran with appendonly yes, and otherwise %s", aofs[0], strings.Join(dumps, " or "))
	case len(aofs)+len(dumps) > 0:
		return "import " + strings.Join(append(aofs, dumps...), " or ")
	}
	return "name a file in it"
}

func manifestsIn(dir string) (paths []string) {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if !entry.IsDir() && filepath.Ext(entry.Name()) == manifestExt {
			paths = append(paths, filepath.Join(dir, entry.Name()))
		}
	}
	return paths
}

func readManifest(path string) ([]string, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	paths, err := aof.ParseManifest(string(text))
	for i, name := range paths {
		paths[i] = filepath.Join(filepath.Dir(path), name)
	}
	return paths, err
}

// decompress calls fn with the contents of r, which may be compressed with gzip or zstd.
func decompress(r io.Reader, fn func(io.Reader) error) error {
	in := bufio.NewReaderSize(r, 64<<10)
	switch {
	case hasPrefix(in, "\x1f\x8b"):
		z, err := gzip.NewReader(in)
		if err != nil {
			return fmt.Errorf("gzip header: %w", err)
		}
		return fn(z)
	case hasPrefix(in, "\x28\xb5\x2f\xfd"), hasPrefix(in, "\x50\x2a\x4d\x18"): // zstd, pzstd
		z, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1))
		if err != nil {
			return err
		}
		// A synchronous decoder needs no Close, which could race with a failed upload's last read.
		return fn(z)
	}
	return fn(in)
}

// hasPrefix ignores a read error, which the next read repeats.
func hasPrefix(r *bufio.Reader, prefix string) bool {
	head, _ := r.Peek(len(prefix))
	return string(head) == prefix
}

// cancelableReader returns a reader of r that fails once ctx ends, even if r is blocked.
func cancelableReader(ctx context.Context, r io.Reader) io.Reader {
	out, in := io.Pipe()
	go func() {
		defer context.AfterFunc(ctx, func() { _ = in.CloseWithError(context.Cause(ctx)) })()
		_, err := io.Copy(in, r)
		_ = in.CloseWithError(err)
	}()
	return out
}
