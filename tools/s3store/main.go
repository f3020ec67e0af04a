// Command s3store is an S3 server for tests that kill the object store. An object is complete and
// durable once its PUT is acknowledged.
//
//	s3store -listen 127.0.0.1:0 -dir store -bucket copies
//
// It wraps gofakes3, which keeps objects in memory. Each PUT request is also synced to a file
// before it is executed, and all such files are replayed on startup. Objects created by a multipart
// upload or a copy are persisted before the reply.
package main

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

func main() {
	listen := flag.String("listen", "127.0.0.1:0", "address to listen on")
	dir := flag.String("dir", "", "directory for the objects")
	bucket := flag.String("bucket", "copies", "name of the bucket to create")
	flag.Parse()
	if err := run(*listen, *dir, *bucket); err != nil {
		fmt.Fprintln(os.Stderr, "s3store:", err)
		os.Exit(1)
	}
}

func run(listen, dir, bucket string) error {
	s, err := newServer(dir, bucket)
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", listen)
	if err != nil {
		return err
	}
	fmt.Println(l.Addr())
	return (&http.Server{Handler: s, ReadHeaderTimeout: 10 * time.Second}).Serve(l)
}

// server adds persistence to an in-memory S3 handler.
type server struct {
	dir   string
	inner http.Handler
}

func newServer(dir, bucket string) (*server, error) {
	s := &server{dir: dir, inner: gofakes3.New(s3mem.New(), gofakes3.WithTimeSkewLimit(0)).Server()}
	s.inner.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, "/"+bucket, nil))
	return s, s.load()
}

const tempSuffix = ".part"

// path returns the file that stores the request's object.
func (s *server) path(r *http.Request) string {
	sum := sha256.Sum256([]byte(r.URL.Path)) // a key may be too long for a file name
	return filepath.Join(s.dir, hex.EncodeToString(sum[:]))
}

// load replays the persisted requests.
func (s *server) load() error {
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		path := filepath.Join(s.dir, e.Name())
		if strings.HasSuffix(path, tempSuffix) {
			if err := os.Remove(path); err != nil {
				return err
			}
			continue
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(b)))
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		r.Header.Set("Content-Length", strconv.FormatInt(max(0, r.ContentLength), 10))
		w := httptest.NewRecorder()
		if s.inner.ServeHTTP(w, r); w.Code >= http.StatusMultipleChoices {
			return fmt.Errorf("%s: %s", path, w.Body)
		}
	}
	return nil
}

// ServeHTTP implements http.Handler.
func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var err error
	switch {
	case r.Method == http.MethodPost && r.URL.Query().Has("uploadId"), r.Header.Get("X-Amz-Copy-Source") != "":
		s.serveDerived(w, r)
		return
	case r.Method == http.MethodPut && r.URL.RawQuery == "" || r.Method == http.MethodPut && strings.HasPrefix(r.URL.RawQuery, "x-id="):
		err = s.persist(r)
	case r.Method == http.MethodDelete && r.URL.RawQuery == "":
		err = s.remove(r)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	s.inner.ServeHTTP(w, r)
}

// serveDerived executes a copy or completes a multipart upload, and persists the new object before
// replying.
func (s *server) serveDerived(w http.ResponseWriter, r *http.Request) {
	answer := httptest.NewRecorder()
	s.inner.ServeHTTP(answer, r)
	if answer.Code < http.StatusMultipleChoices {
		object := httptest.NewRecorder()
		s.inner.ServeHTTP(object, httptest.NewRequest(http.MethodGet, r.URL.Path, nil))
		put := httptest.NewRequest(http.MethodPut, r.URL.Path, object.Body)
		if err := s.persist(put); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
	}
	maps.Copy(w.Header(), answer.Header())
	w.WriteHeader(answer.Code)
	_, _ = w.Write(answer.Body.Bytes()) // a client that misses the reply retries
}

// persist syncs the request to a file, and resets its body so that it can still be executed.
func (s *server) persist(r *http.Request) error {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	r.Body, r.ContentLength, r.TransferEncoding = io.NopCloser(bytes.NewReader(body)), int64(len(body)), nil
	if len(body) == 0 {
		r.Body = http.NoBody
	}
	var b bytes.Buffer
	if err := r.Write(&b); err != nil {
		return err
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	r.Header.Set("Content-Length", strconv.Itoa(len(body))) // gofakes3 reads this header
	f, err := os.CreateTemp(s.dir, "*"+tempSuffix)
	if err != nil {
		return err
	}
	_, err = f.Write(b.Bytes())
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), s.path(r)); err != nil {
		return err
	}
	return s.sync()
}

func (s *server) remove(r *http.Request) error {
	if err := os.Remove(s.path(r)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return s.sync()
}

func (s *server) sync() error {
	d, err := os.Open(s.dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
