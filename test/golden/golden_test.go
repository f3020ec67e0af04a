package golden

import (
	"bytes"
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/node"
	"repld/internal/restore/builder"
	"repld/snapshot"
	"repld/test/support/groupopts"
	"repld/test/support/memnet"
	"repld/test/support/respclient"
	"repld/wal"
)

const version = "1.0"

// expected is what the directories hold.
type expected struct {
	Log    wal.Position `json:"log"`
	State  wal.Position `json:"state"`
	Digest wal.Hash     `json:"digest"`
	Keys   int64        `json:"keys"`
	Epoch  wal.Epoch    `json:"epoch"`
	Backup string       `json:"backup"`
}

func options(dir string) node.Options {
	o := groupopts.New("golden", "a", dir)
	o.WAL.SegmentSize, o.Verify.Every = 64<<10, 0
	return node.Options{Options: o}
}

// run runs a node on dir while do talks to it as a client.
func run(t *testing.T, dir string, do func(ask func(line string) string)) {
	t.Helper()
	runWith(t, options(dir), do)
}

func runWith(t *testing.T, o node.Options, do func(ask func(line string) string)) {
	t.Helper()
	n, err := node.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	<-n.Ready()
	addr := memnet.Addr{Kind: "unix"}
	noDelay := func(int) time.Duration { return 0 }
	l := memnet.Listen(addr)
	served := make(chan error, 1)
	go func() { served <- n.ServeClients(l, false) }()
	do(func(line string) string {
		for end := time.Now().Add(30 * time.Second); ; {
			// The node disconnects a client that retries immediately after a refusal.
			c, accepted := memnet.Pipe(addr, addr, noDelay, noDelay)
			if !l.Offer(accepted) {
				t.Fatal("the node accepts no connection")
			}
			defer c.Close()
			client := respclient.New(c, time.Minute)
			if err := client.Send(line + "\r\n"); err != nil {
				t.Fatal(err)
			}
			reply, err := client.Receive()
			if err != nil {
				t.Fatal(err)
			}
			text := reply.Text()
			if !strings.HasPrefix(text, "-READONLY") && !strings.HasPrefix(text, "-LOADING") && !strings.HasPrefix(text, "-MASTERDOWN") || time.Now().After(end) {
				// Retry until it is active.
				return strings.TrimSpace(text)
			}
		}
	})
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	<-served
}

// collections is a data directory written by 1.1 with values of each type, both packed and stored
// as rows.
const collections = "1.1/collections"

// collectionCommands returns the commands that create the values, and queries with their expected
// replies.
func collectionCommands() (makes []string, answers map[string]string) {
	makes = []string{"HSET small f v", "RPUSH queue a b c", "SADD tags x y", "ZADD board 1 ann 2 bob", "SET text t", "SETBIT bits 9 1", "PFADD sketch a b c",
		"XADD events 1-1 f v", "XGROUP CREATE events g 0", "XREADGROUP GROUP g ann STREAMS events >", "EVAL return(1) 0", "HSET swept f v", "DEL swept"}
	answers = map[string]string{"HGET small f": "v", "LINDEX queue 1": "b", "SISMEMBER tags y": ":1", "ZSCORE board bob": "2", "GET text": "t", "GETBIT bits 9": ":1", "PFCOUNT sketch": ":3",
		"XLEN events": ":1", "XACK events g 1-1": ":1", "EVALSHA " + sha1Of("return(1)") + " 0": ":1", "EXISTS swept": ":0"}
	for _, large := range []struct{ add, count, has, want string }{{"HSET largehash f%d v%d", "HLEN largehash", "HGET largehash f7", "v7"}, {"RPUSH largelist e%d", "LLEN largelist", "LINDEX largelist 7", "e7"},
		{"SADD largeset m%d", "SCARD largeset", "SISMEMBER largeset m7", ":1"}, {"ZADD largezset %d m%d", "ZCARD largezset", "ZSCORE largezset m7", "7"}} {
		for i := range 200 {
			makes = append(makes, strings.ReplaceAll(large.add, "%d", fmt.Sprint(i)))
		}
		answers[large.count], answers[large.has] = ":200", large.want
	}
	return makes, answers
}

func sha1Of(s string) string {
	h := sha1.Sum([]byte(s)) // Redis identifies scripts by SHA-1
	return hex.EncodeToString(h[:])
}

// TestCollections checks that a node opens collections, streams and scripts written by 1.1, both
// from the state and from the log alone.
func TestCollections(t *testing.T) {
	_, answers := collectionCommands()
	checkStartsOn(t, collections, answers)
}

// checkStartsOn starts a node on a copy of a golden directory, with and without its state, and
// checks the replies.
func checkStartsOn(t *testing.T, golden string, answers map[string]string) {
	t.Helper()
	for name, lose := range map[string]string{"state": "", "log": "groups/default/state"} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "copy")
			must(t, os.CopyFS(dir, os.DirFS(golden)))
			if lose != "" {
				must(t, os.RemoveAll(filepath.Join(dir, lose)))
			}
			run(t, dir, func(ask func(string) string) {
				for line, want := range answers {
					if got := ask(line); got != want {
						t.Errorf("%s: %s, want %s", line, got, want)
					}
				}
			})
			if _, err := kv.VerifyDir(t.Context(), vfs.Default, filepath.Join(dir, "groups/default/state"), nil); err != nil {
				t.Error(err)
			}
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// copyGolden returns a copy of a golden directory, and what it holds.
func copyGolden(t *testing.T, name string) (dir string, want expected) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(version, "expected.json"))
	must(t, err)
	must(t, json.Unmarshal(text, &want))
	dir = filepath.Join(t.TempDir(), "copy")
	must(t, os.CopyFS(dir, os.DirFS(filepath.Join(version, name))))
	return dir, want
}

// TestNode checks that a node opens the data of 1.0, finds all of it and keeps working.
func TestNode(t *testing.T) {
	dir, want := copyGolden(t, "node")
	group := filepath.Join(dir, "groups", "default")
	rep, err := kv.VerifyDir(t.Context(), vfs.Default, filepath.Join(group, "state"), nil)
	if err != nil || rep.Digest.Hash != want.Digest || rep.Position != want.State || rep.Keys != want.Keys {
		t.Fatalf("state %+v, %v; want %+v", rep, err, want)
	}
	log, err := wal.Verify(vfs.Default, filepath.Join(group, "wal"), wal.VerifyOptions{})
	if err != nil || log.End != want.Log || len(log.Problems) > 0 {
		t.Fatalf("log %+v, %v; want %+v", log, err, want)
	}
	run(t, dir, func(ask func(string) string) {
		for line, answer := range map[string]string{
			"GET plain": "value", "GET number": "42", "GET once": "done", "EXISTS gone": ":0", "EXISTS leaving": ":1",
			"REPLD.ONCE id-1 604800000 SET once done": "+OK", "SET after x": "+OK",
		} {
			if got := ask(line); got != answer {
				t.Errorf("%s: %s, want %s", line, got, answer)
			}
		}
	})
	checkRaise(t, group, want.Log.LSN)
	_, err = kv.VerifyDir(t.Context(), vfs.Default, filepath.Join(group, "state"), nil)
	must(t, err)
}

// checkRaise checks that the first write after an LSN raises the state version and changes no key.
func checkRaise(t *testing.T, group string, after wal.LSN) {
	t.Helper()
	var writes []keychange.Record
	collect := func(r wal.Record) error {
		if r.LSN <= after || !r.Kind.Effects() {
			return nil
		}
		changes, err := keychange.Decode(r)
		must(t, err)
		changes.Origin, err = layout.ReadOrigin(r)
		writes = append(writes, changes)
		return err
	}
	o := wal.VerifyOptions{OnFrame: func(f *wal.Frame) error { return f.Each(collect) }}
	_, err := wal.Verify(vfs.Default, filepath.Join(group, "wal"), o)
	must(t, err)
	if first := writes[0]; first.Origin.Version != kv.MinWriteVersion || len(first.Keys) > 0 {
		t.Errorf("the first write raises to version %d, and changes %d keys", first.Origin.Version, len(first.Keys))
	}
}

func TestSnapshot(t *testing.T) {
	dir, want := copyGolden(t, "snapshot")
	m, err := snapshot.ReadManifest(vfs.Default, dir)
	must(t, err)
	must(t, snapshot.Check(vfs.Default, dir, m))
	rep, err := kv.VerifyDir(t.Context(), vfs.Default, dir, nil)
	if err != nil || rep.Digest.Hash != want.Digest || rep.Position != m.Position || m.Position != want.State {
		t.Fatalf("%+v, %v; want %+v", rep, err, want)
	}
}

func TestArchive(t *testing.T) {
	dir, want := copyGolden(t, "archive")
	ar, err := archive.Open(t.Context(), archive.Options{URL: "file://" + dir, Cluster: "golden"})
	must(t, err)
	rep, err := ar.Check(t.Context(), true, nil)
	if err != nil || rep.Backups != 1 || rep.To != want.Log {
		t.Fatalf("%+v, %v; want %+v", rep, err, want)
	}
	restored := filepath.Join(t.TempDir(), "restored")
	r, err := builder.Run(t.Context(), builder.Options{Archive: ar, Of: "golden", Dir: restored, Cluster: "restored", Node: "a"})
	if err != nil || r.Digest.Hash != want.Digest || r.Backup != want.Backup {
		t.Fatalf("%+v, %v; want %+v", r, err, want)
	}
	o := options(restored)
	o.Cluster = "restored"
	runWith(t, o, func(ask func(string) string) {
		if got := ask("RPUSH after x") + ask("GET plain"); got != ":1value" {
			t.Errorf("the restored node answers %s", got)
		}
	})
	_, err = kv.VerifyDir(t.Context(), vfs.Default, filepath.Join(restored, "groups/default/state"), nil)
	must(t, err)
}

// patch changes a file.
func patch(t *testing.T, path string, change func([]byte) []byte) {
	t.Helper()
	b, err := os.ReadFile(path)
	must(t, err)
	must(t, os.WriteFile(path, change(b), 0o600))
}

func onlyMatch(t *testing.T, pattern string) string {
	t.Helper()
	found, err := filepath.Glob(pattern)
	if err != nil || len(found) == 0 {
		t.Fatalf("%s: %v, %v", pattern, found, err)
	}
	return found[0]
}

// TestNewerIsRefused checks that a newer format is rejected explicitly. It must never be guessed at
// or truncated as if it were corrupt.
func TestNewerIsRefused(t *testing.T) {
	open := func(dir string) error {
		n, err := node.Open(options(dir))
		if err == nil {
			err = errors.Join(errors.New("it was opened"), n.Close())
		}
		return err
	}
	for _, x := range []struct {
		what, name string
		change     func(t *testing.T, dir string)
		open       func(dir string) error
		want       error
		says       string
	}{
		{"segment", "node", func(t *testing.T, dir string) {
			patch(t, onlyMatch(t, dir+"/groups/default/wal/*1.seg"), func(b []byte) []byte {
				b[4]++
				le64(b[248:], xxhash.Sum64(b[:248]))
				return b
			})
		}, open, wal.ErrVersion, "segment version 2"},
		{"epoch", "node", func(t *testing.T, dir string) {
			patch(t, dir+"/groups/default/epoch", func(b []byte) []byte { return bumpEnvelopeVersions(t, b, "RPE1") })
		}, open, failover.ErrVersion, "RPE2"},
		// Falling back to the older slot could forget a promise.
		{"one epoch slot", "node", func(t *testing.T, dir string) {
			patch(t, dir+"/groups/default/epoch", func(b []byte) []byte {
				half := len(b) / 2
				return append(bumpEnvelopeVersions(t, b[:half], "RPE1"), b[half:]...)
			})
		}, open, failover.ErrVersion, "RPE2"},
		{"token", "node", func(t *testing.T, dir string) {
			patch(t, onlyMatch(t, dir+"/groups/default/token/*.token"), func(b []byte) []byte { return bumpEnvelopeVersions(t, b, "RPT1") })
		}, open, failover.ErrVersion, "RPT2"},
		{"identity", "node", func(t *testing.T, dir string) {
			patch(t, dir+"/identity", func(b []byte) []byte {
				const slot = 1024
				for at := 0; at < len(b); at += slot {
					s := b[at : at+slot]
					copy(s, bytes.Replace(s, []byte(`"format":1`), []byte(`"format":2`), 1))
					le64(s[slot-8:], xxhash.Sum64(s[:slot-8]))
				}
				return b
			})
		}, open, nil, "format 2 is not supported; this version supports format 1"},
		{"state", "node", func(t *testing.T, dir string) {
			from := onlyMatch(t, dir+"/groups/default/state/marker.format-version.*")
			must(t, os.Rename(from, from[:len(from)-3]+"999"))
		}, open, nil, "version"},
		{"snapshot", "snapshot", func(t *testing.T, dir string) {
			patch(t, filepath.Join(dir, snapshot.ManifestName), func(b []byte) []byte {
				var e struct {
					Hash     string          `json:"hash"`
					Manifest json.RawMessage `json:"manifest"`
				}
				must(t, json.Unmarshal(b, &e))
				e.Manifest = bytes.Replace(e.Manifest, []byte(`"format":1`), []byte(`"format":2`), 1)
				e.Hash = fmt.Sprintf("%016x", xxhash.Sum64(e.Manifest))
				b, err := json.Marshal(e)
				must(t, err)
				return b
			})
		}, func(dir string) error { _, err := snapshot.ReadManifest(vfs.Default, dir); return err }, snapshot.ErrManifest, "format 2 is not supported: want 1"},
		{"archive", "archive", func(t *testing.T, dir string) {
			patch(t, dir+"/golden/default/about.json", func(b []byte) []byte {
				_, body, _ := bytes.Cut(b, []byte("\n"))
				body = bytes.Replace(body, []byte(`"format":1`), []byte(`"format":2`), 1)
				sum := sha256.Sum256(body)
				return append([]byte(hex.EncodeToString(sum[:])+"\n"), body...)
			})
		}, func(dir string) error {
			_, err := archive.Open(context.Background(), archive.Options{URL: "file://" + dir, Cluster: "golden"})
			return err
		}, archive.ErrVersion, "2"},
		{"backup", "archive", func(t *testing.T, dir string) {
			patch(t, onlyMatch(t, dir+"/golden/default/backups/*.json"), func(b []byte) []byte {
				_, body, _ := bytes.Cut(b, []byte("\n"))
				body = bytes.Replace(body, []byte(`"format":1`), []byte(`"format":2`), 1)
				sum := sha256.Sum256(body)
				return append([]byte(hex.EncodeToString(sum[:])+"\n"), body...)
			})
		}, func(dir string) error {
			ar, err := archive.Open(context.Background(), archive.Options{URL: "file://" + dir, Cluster: "golden"})
			if err != nil {
				return err
			}
			_, err = ar.Backups(context.Background())
			return err
		}, archive.ErrVersion, "backup has format 2, this version supports 1"},
	} {
		t.Run(x.what, func(t *testing.T) {
			dir, _ := copyGolden(t, x.name)
			x.change(t, dir)
			err := x.open(dir)
			if err == nil || (x.want != nil && !errors.Is(err, x.want)) || !strings.Contains(err.Error(), x.says) {
				t.Fatalf("refused with %v; want %v, naming %q", err, x.want, x.says)
			}
		})
	}
}

// bumpEnvelopeVersions raises the version and updates the hash of every envelope in b with the
// given magic. See failover/doc.go for the layout.
func bumpEnvelopeVersions(t *testing.T, b []byte, magic string) []byte {
	t.Helper()
	b = bytes.Clone(b)
	found := 0
	for at := 0; ; {
		i := bytes.Index(b[at:], []byte(magic))
		if i < 0 {
			break
		}
		at += i
		box := b[at:]
		box[3]++
		n := int(binary.LittleEndian.Uint32(box[4:]))
		d := xxhash.New()
		_, _ = d.Write(box[:16])
		_, _ = d.Write(box[24 : 24+n])
		le64(box[16:], d.Sum64())
		found++
	}
	if found == 0 {
		t.Fatalf("no %s in %d bytes", magic, len(b))
	}
	return b
}

func le64(b []byte, v uint64) {
	for i := range 8 {
		b[i] = byte(v >> (8 * i))
	}
}

// TestEpochSlots opens the epoch file directly with the package that owns it.
func TestEpochSlots(t *testing.T) {
	dir, want := copyGolden(t, "node")
	slots, rec, err := failover.OpenSlots(failover.StateFileOptions{Dir: filepath.Join(dir, "groups", "default")})
	if err != nil || len(rec.Bad) > 0 || slots.State().Epoch() != want.Epoch {
		t.Fatalf("%+v, %+v, %v; want epoch %d", slots, rec, err, want.Epoch)
	}
	must(t, slots.Close())
}

// The next tests do the same for the token, the identity and a receipt. The Raft journals are
// tested in their own package.
func TestToken(t *testing.T) {
	dir, want := copyGolden(t, "node")
	store, err := failover.OpenFileStore(failover.FileStoreOptions{Dir: filepath.Join(dir, "groups", "default", "token")})
	must(t, err)
	rec, err := store.Load(t.Context())
	if err != nil || rec.Epoch != want.Epoch || rec.Holder != "a" {
		t.Fatalf("%+v, %v; want epoch %d of a", rec, err, want.Epoch)
	}
	must(t, store.Close())
}

func TestIdentity(t *testing.T) {
	dir, _ := copyGolden(t, "node")
	said, err := datadir.CheckIdentity(vfs.Default, dir)
	if err != nil || !strings.Contains(said, "node a of cluster golden") {
		t.Fatalf("%q, %v", said, err)
	}
}

func TestReceipt(t *testing.T) {
	_, want := copyGolden(t, "node")
	text := want.Log.String()
	if p, err := wal.ParsePosition(text); err != nil || p != want.Log {
		t.Fatalf("%s: %v, %v", text, p, err)
	}
	for _, newer := range []string{"2:" + text, text + "/2", strings.Replace(text, "/", ":", 1), ""} {
		if p, err := wal.ParsePosition(newer); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("%q", newer)) {
			t.Errorf("receipt %q was read as %v: %v", newer, p, err)
		}
	}
}
