package redisdir

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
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
// not loaded, so that a later change of appendonly does not matter.
type record struct {
	Files []file `json:"files"`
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

// checkImported returns an error unless all files are as they were at the import.
func (d Dir) checkImported(files []file) error {
	remedy := fmt.Sprintf("To continue with the data of repld, %s. To continue with the data of "+
		"Redis, without the writes to this node, move %s away and remove %s if it exists",
		d.MoveAway(), d.Data(), d.marker())
	r, err := readRecord(d.Data())
	if err != nil {
		return fmt.Errorf("nothing shows that %s was imported (%w). %s",
			d.join(files[0].Name), err, remedy)
	}
	for _, f := range files {
		switch same, err := d.isRecorded(f, r); {
		case err != nil:
			return err
		case !same:
			return fmt.Errorf("%s has changed since the import, so a Redis may have accepted "+
				"writes that this node lacks. %s", d.join(f.Name), remedy)
		}
	}
	return nil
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
