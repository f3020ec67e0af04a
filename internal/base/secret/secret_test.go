package secret

import (
	"io/fs"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"
)

type file struct {
	mode     fs.FileMode
	uid, gid uint32
}

func (f file) Name() string       { return "f" }
func (f file) Size() int64        { return 0 }
func (f file) Mode() fs.FileMode  { return f.mode }
func (f file) ModTime() time.Time { return time.Time{} }
func (f file) IsDir() bool        { return f.mode.IsDir() }
func (f file) Sys() any           { return &syscall.Stat_t{Uid: f.uid, Gid: f.gid} }

// A secret file must be readable only by its owner. A file owned by root may also be
// group-readable, as in a Kubernetes pod.
// Security: SEC16.
func TestCheckPrivate(t *testing.T) {
	for f, ok := range map[file]bool{
		{0o600, 1000, 1000}: true, {0o400, 1000, 1000}: true, {0o640, 1000, 2000}: false, {0o604, 1000, 1000}: false, {0o644, 0, 2000}: false,
		{0o440, 0, 2000}: true, {0o640, 0, 2000}: true, {0o660, 0, 2000}: false, {0o640, 0, 0}: os.Geteuid() != 0, {fs.ModeDir | 0o700, 0, 0}: false,
	} {
		if err := CheckFilePrivate("f", f); (err == nil) != ok {
			t.Errorf("%v of %d:%d: %v", f.mode, f.uid, f.gid, err)
		}
	}
}

// Security: SEC16.
func TestRedactURL(t *testing.T) {
	for in, want := range map[string]string{
		"s3://KEY:se/c:r@et@bucket/p?endpoint=h:1": "s3://KEY:***@bucket/p?endpoint=h:1",
		"https://u:p@etcd:2379":                    "https://u:***@etcd:2379",
		"https://etcd:2379":                        "https://etcd:2379",
		"s3://bucket/p?endpoint=h:1&insecure=true": "s3://bucket/p?endpoint=h:1&insecure=true",
		"azure://a/c?sv=1&sig=x%2F&sp=r":           "azure://a/c?sv=1&sig=***&sp=r",
		"AccountName=a;AccountKey=x/==;b=c":        "AccountName=a;AccountKey=***;b=c",
		"file:///srv/archive":                      "file:///srv/archive",
		"file:///home/me@work":                     "file:///home/me@work",
		"":                                         "",
	} {
		if got := RedactURL(in); got != want {
			t.Errorf("%s: %s, want %s", in, got, want)
		}
	}
}

// Security: SEC16.
func TestChildEnv(t *testing.T) {
	got := ChildEnv([]string{"PATH=/bin", "AWS_SECRET_ACCESS_KEY=x", "HOME=/", "AWS_SESSION_TOKEN=y", "AZURE_STORAGE_KEY=z"})
	if !slices.Equal(got, []string{"PATH=/bin", "HOME=/"}) {
		t.Error(got)
	}
}
