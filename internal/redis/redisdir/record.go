package redisdir

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/envelope"
	"repld/internal/base/strictjson"
)

// record is the document in the envelope [datadir.RedisFiles]. It also lists the files that were
// not loaded, because a change of any shows that a Redis has run.
type record struct {
	Files  []file `json:"files"`
	Source string `json:"source,omitempty"` // the name of the one that was loaded
}

type file struct {
	Name     string `json:"name"` // relative to Dir.Path
	Size     int64  `json:"size"`
	Modified int64  `json:"modified"` // Unix nanoseconds
	SHA256   string `json:"sha256"`
}

var recordMagic = envelope.Magic{'R', 'R', 'F', '1'}

const maxRecordBytes = 16 << 20

func (r record) write(data string) error {
	doc, err := json.Marshal(r)
	if err != nil {
		return err
	}
	path := filepath.Join(data, datadir.RedisFiles)
	return durable.ReplaceFile(vfs.Default, path, envelope.Encode(recordMagic, 0, doc))
}

func readRecord(data string) (r record, err error) {
	path := filepath.Join(data, datadir.RedisFiles)
	raw, err := durable.ReadFile(vfs.Default, path, maxRecordBytes)
	if err != nil {
		return r, err
	}
	_, doc, err := envelope.Decode(recordMagic, raw)
	if err == nil {
		err = strictjson.Decode(doc, &r)
	}
	return r, err
}

// firstChanged returns the name of a file that is not as it was at the import, or "".
func (d Dir) firstChanged(files []file, r record) (string, error) {
	for _, f := range files {
		if same, err := d.isRecorded(f, r); err != nil || !same {
			return f.Name, err
		}
	}
	return "", nil
}

func (d Dir) isRecorded(f file, r record) (bool, error) {
	i := slices.IndexFunc(r.Files, func(old file) bool { return old.Name == f.Name })
	switch {
	case i < 0 || r.Files[i].Size != f.Size:
		return false, nil
	case r.Files[i].Modified == f.Modified:
		return true, nil
	}
	sum, err := d.hash(f.Name) // the directory may have been copied
	return sum == r.Files[i].SHA256, err
}

func (d Dir) hash(name string) (string, error) {
	f, err := os.Open(d.join(name))
	if err != nil {
		return "", err
	}
	defer f.Close()
	h := sha256.New()
	_, err = io.Copy(h, f)
	return hex.EncodeToString(h.Sum(nil)), err
}
