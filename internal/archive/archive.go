package archive

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"path"
	"regexp"
	"sync"
	"time"

	"filippo.io/age"

	"repld/internal/base/ratelimit"
)

// Format is the archive format of this version.
const Format = 1

// Options identifies an archive and configures access to it.
type Options struct {
	URL     string // see OpenStore
	KeyFile string // age identities, as age-keygen writes them; empty: not encrypted
	Cluster string // required
	Group   string // default "default"
	Rate    int64  // transfer limit in bytes per second; 0 is unlimited
	Store   Store  // instead of URL, for tests
	Create  bool   // create the archive if it does not exist
	// Generation selects one of the histories that a restored shard has had, from 1. The default is
	// the one that was serving at At, or without that the newest.
	Generation int
	At         time.Time
	// ReadOnly prevents every change, including the notes that protect a reader from expiry.
	ReadOnly bool
	// OnWait, if set, makes reads wait for the end of an outage of a bucket. It is told about that
	// at intervals, from any goroutine.
	OnWait func(message string)
}

// Archive holds the backups and the archived log of one group.
type Archive struct {
	o               Options
	store           Store
	keys            []age.Identity
	recipients      []age.Recipient
	ageHeaderSize   int64  // bytes that encryption puts before content
	mac             []byte // HMAC key for content addresses; nil if not encrypted
	limiter         *ratelimit.Limiter
	encodedMetadata []byte   // content of about.json
	refusedRenewals sync.Map // name of an object to the time of the last refusal
}

// Open opens an archive. It may return ErrNotFound, ErrVersion, ErrKey or an error of the store.
func Open(ctx context.Context, o Options) (*Archive, error) {
	if o.Group == "" {
		o.Group = "default"
	}
	a := &Archive{o: o, store: o.Store, limiter: ratelimit.New(o.Rate, 0)}
	if a.store == nil {
		var err error
		if a.store, err = openStore(o.URL, o.OnWait); err != nil {
			return nil, err
		}
	}
	if o.ReadOnly {
		a.store = readOnlyStore{a.store}
	}
	fingerprint, err := a.loadEncryptionKey()
	if err != nil {
		return nil, err
	}
	if a.o.Generation == 0 {
		if a.o.Generation, err = a.generationAt(ctx, o.At); err != nil {
			return nil, err
		}
	}
	if err := a.openMetadata(ctx, fingerprint); err != nil {
		return nil, err
	}
	return a, nil
}

// loadEncryptionKey reads the key file and returns the key's fingerprint.
func (a *Archive) loadEncryptionKey() (string, error) {
	if a.o.KeyFile == "" {
		return "", nil
	}
	f, err := os.Open(a.o.KeyFile)
	if err != nil {
		return "", fmt.Errorf("archive key: %w", err)
	}
	defer f.Close()
	if a.keys, err = age.ParseIdentities(f); err != nil {
		return "", fmt.Errorf("archive key %s: %w", a.o.KeyFile, err)
	}
	first, ok := a.keys[0].(*age.X25519Identity)
	if !ok {
		return "", fmt.Errorf("archive key %s: %w: want an X25519 identity, as age-keygen writes it", a.o.KeyFile, ErrKey)
	}
	a.recipients = []age.Recipient{first.Recipient()}
	mac := sha256.Sum256([]byte("repld archive names\n" + first.String()))
	a.mac = mac[:]
	return first.Recipient().String(), a.measureAgeHeader()
}

// CheckKeyFile validates a key file. An empty name is valid.
func CheckKeyFile(file string) error {
	_, err := (&Archive{o: Options{KeyFile: file}}).loadEncryptionKey()
	return err
}

// GenerateKey returns the content of a new key file, and its public key.
func GenerateKey() (content []byte, public string, err error) {
	//lint:ignore SA1019 the released versions accept only X25519 keys
	id, err := age.GenerateX25519Identity()
	if err != nil {
		return nil, "", err
	}
	public = id.Recipient().String()
	return fmt.Appendf(nil, "# key of repld backups; public key: %s\n%s\n", public, id), public, nil
}

// NewKey writes a key file that does not exist yet, readable by its owner only.
func NewKey(file string) (public string, err error) {
	content, public, err := GenerateKey()
	if err != nil {
		return "", err
	}
	f, err := os.OpenFile(file, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return "", err
	}
	_, err = f.Write(content)
	return public, errors.Join(err, f.Sync(), f.Close())
}

// storedSize returns the size in the store of an object with n bytes of content.
func (a *Archive) storedSize(n int64) int64 {
	if a.recipients == nil {
		return n
	}
	return a.encryptedSize(n)
}

// objectKey returns the store key of a name in this archive.
func (a *Archive) objectKey(name string) string {
	return path.Join(a.o.Cluster, a.o.Group, generationFolder(a.o.Generation), name)
}

// hasher returns the hash that computes content addresses.
func (a *Archive) hasher() hash.Hash {
	if a.mac != nil {
		return hmac.New(sha256.New, a.mac)
	}
	return sha256.New()
}

func hexSum(h hash.Hash) string { return hex.EncodeToString(h.Sum(nil)) }

// put stores an object, encrypted if there is a key. It never creates the archive, because an
// unmounted directory looks like an empty one.
func (a *Archive) put(ctx context.Context, name string, r io.Reader, size int64) error {
	if err := a.refreshMetadata(ctx); err != nil {
		return err
	}
	r = a.limiter.Reader(ctx, r)
	if a.recipients == nil {
		return a.store.Put(ctx, a.objectKey(name), r, size)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	pr, pw := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		w, err := age.Encrypt(pw, a.recipients...)
		if err == nil {
			if _, err = io.Copy(w, r); err == nil {
				err = w.Close()
			}
		}
		pw.CloseWithError(err)
	}()
	err := a.store.Put(ctx, a.objectKey(name), pr, a.encryptedSize(size))
	pr.Close()
	<-done
	return err
}

// encryptedSize returns the size of n bytes after encryption, which adds a header and 16 bytes per
// 64 KiB.
func (a *Archive) encryptedSize(n int64) int64 {
	const block, tag = 64 << 10, 16
	return a.ageHeaderSize + n + tag*max(1, (n+block-1)/block)
}

// measureAgeHeader sets ageHeaderSize by encrypting an empty input.
func (a *Archive) measureAgeHeader() error {
	var b bytes.Buffer
	w, err := age.Encrypt(&b, a.recipients...)
	if err == nil {
		err = w.Close()
	}
	a.ageHeaderSize = int64(b.Len()) - 16
	return err
}

// list calls fn for each of this archive's objects in folder. It skips foreign names, such as the
// folder placeholders of some tools and the files that NFS keeps after an open file is deleted.
func (a *Archive) list(ctx context.Context, folder string, fn func(name string, i ObjectInfo) error) error {
	return a.listAfter(ctx, folder+"/", "", fn)
}

// listAfter is like list, for the names that have a prefix and sort after the given one.
func (a *Archive) listAfter(ctx context.Context, prefix, after string, fn func(name string, i ObjectInfo) error) error {
	base := a.objectKey("") + "/"
	if after != "" {
		after = base + after
	}
	return a.store.List(ctx, base+prefix, after, func(i ObjectInfo) error {
		if name := i.Key[len(base):]; isArchiveObject(name) {
			return fn(name, i)
		}
		return nil
	})
}

var (
	backupPattern = regexp.MustCompile(`^backups/\d{20}-[0-9a-f]{12}\.json$`)
	objectPattern = regexp.MustCompile(`^objects/[0-9a-f]{2}/[0-9a-f]{64}$`)
)

// isArchiveObject reports whether name has the form of an archive object's name.
func isArchiveObject(name string) bool {
	_, err := parseChunk(name, 0)
	return err == nil || backupPattern.MatchString(name) || objectPattern.MatchString(name) ||
		labelPattern.MatchString(name) || notePattern.MatchString(name) ||
		copyPattern.MatchString(name) || chainPattern.MatchString(name) ||
		machinesPattern.MatchString(name) || checkPattern.MatchString(name)
}
