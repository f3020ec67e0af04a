package psyncserver

import (
	"errors"
	"fmt"
	"io"
	"time"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/redis/rdb"
	"repld/internal/redis/rdbconv"
)

// sendRDB sends v as an RDB file. fieldTTLs reports whether v has hash fields with an expiry. If
// the replica needs the size in advance, the file is generated twice, so that it need not be
// buffered in memory or on disk.
func (l *link) sendRDB(v kv.View, fieldTTLs bool) error {
	mark := newID()
	head := "$EOF:" + mark + "\r\n"
	if !l.EOFMark {
		size, err := l.writeRDB(&sizeCounter{out: l.out, lastKeepalive: time.Now()}, v, fieldTTLs)
		if err != nil {
			return err
		}
		head, mark = fmt.Sprintf("$%d\r\n", size), ""
	}
	if err := l.out.sendRaw(head); err != nil {
		return err
	}
	var file rdb.Fingerprint
	if _, err := l.writeRDB(io.MultiWriter(l.out.w, &file), v, fieldTTLs); err != nil {
		return err
	}
	if !l.FunctionsOnly {
		l.source.Exported(file)
	}
	return l.out.sendRaw(mark)
}

func (l *link) writeRDB(w io.Writer, v kv.View, fieldTTLs bool) (size int64, err error) {
	f := rdb.NewWriter(w, fieldTTLs && l.RDBOnly)
	switch {
	case l.FunctionsOnly:
		err = rdbconv.SaveLibraries(v, f)
	case l.RDBOnly:
		_, err = rdbconv.Save(v, f, nil)
	default:
		_, err = rdbconv.Save(v, f, l.deferredKeys.addMissingKey)
	}
	if err != nil {
		return 0, err
	}
	return f.End()
}

// sizeCounter discards an RDB file that is generated only to measure its size. Meanwhile it sends
// empty lines to the replica as keepalives.
type sizeCounter struct {
	out           *commandWriter
	lastKeepalive time.Time
}

func (m *sizeCounter) Write(b []byte) (int, error) {
	if time.Since(m.lastKeepalive) < pollInterval {
		return len(b), nil
	}
	m.lastKeepalive = time.Now()
	return len(b), m.out.sendRaw("\n")
}

// sendFieldTTLs sends the expiry of every hash field in v that has one.
func (l *link) sendFieldTTLs(v kv.View) error {
	var h collection.Hash
	for db := range kv.Databases {
		v.SelectDB(db)
		it, err := v.Iter(kv.RangeOptions{})
		if err != nil {
			return err
		}
		for err == nil && it.Next() {
			if e := it.Entry(); e.FieldExpireAt == 0 {
				err = l.ping()
			} else if err = h.Open(v, it.Key(), e, true); err == nil {
				err = h.EachWithExpiry(func(field, _ []byte, at int64) bool {
					return at == 0 || l.out.writeFieldTTL(fieldTTL{db, it.Key(), field, at})
				})
				err = errors.Join(err, l.out.err)
			}
		}
		if err := errors.Join(err, it.Err(), it.Close()); err != nil {
			return err
		}
	}
	return nil
}
