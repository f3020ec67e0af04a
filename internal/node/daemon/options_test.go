package daemon

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"repld/internal/group"
	"repld/internal/operate/config"
	"repld/internal/operate/settings"
	"repld/internal/redis/server"
)

func configFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "repld.yml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// All nodes have the same list of peers and sync members. The effective sync set excludes the node
// itself (R5).
func TestNodeOptions(t *testing.T) {
	c, err := config.Load(config.LoadOptions{File: configFile(t, `cluster: shop
node: b
data: d
peers: [{name: a, addr: "127.0.0.1:1", client: "127.0.0.1:6379"}, {name: b, addr: "127.0.0.1:2"}, {name: c, addr: "127.0.0.1:3"}]
insecure: true
wal: {codec: zstd}
limits: {queue_bytes: 1MiB, stall: 3s}
`)})
	if err != nil {
		t.Fatal(err)
	}
	o, err := nodeOptions(c, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(o.Sync.Members, []string{"a", "b", "c"}) || o.Sync.K != 1 || len(o.Peers) != 2 || o.Peers[0].Client != "127.0.0.1:6379" {
		t.Errorf("sync %+v, peers %+v", o.Sync, o.Peers)
	}
	if o.WAL.Codec != "zstd" || o.Limits.QueueBytes != 1<<20 || o.Limits.Stall != 3*time.Second || o.Client.Limits.MaxBulk != 512<<20 {
		t.Errorf("options %+v", o)
	}
	o.Complete()
	if err := o.Validate(); err != nil {
		t.Error(err)
	}
}

// Every setting in a section of group.Options arrives there, so none can be forgotten in
// groupOptions.
func TestSectionsReachTheGroup(t *testing.T) {
	var c config.Config
	given := map[string]any{}
	for i, f := range settings.Fields(&c) {
		switch v := f.Value; v.Kind() {
		case reflect.Int, reflect.Int64:
			v.SetInt(int64(i + 1))
		case reflect.String:
			v.SetString(f.Key)
		case reflect.Bool:
			v.SetBool(true)
		case reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), i+1, i+1))
		default:
		}
		given[f.Key] = f.Value.Interface()
	}
	o := groupOptions(&c, nil)
	for _, f := range settings.Fields(&o) {
		if got := f.Value.Interface(); !reflect.DeepEqual(got, given[f.Key]) {
			t.Errorf("%s is %v, want %v", f.Key, got, given[f.Key])
		}
	}
}

// A configuration that sets nothing gives the options that tests and drills start from, and the
// limits that the Redis server has on its own.
func TestOneSetOfDefaults(t *testing.T) {
	c, err := config.Load(config.LoadOptions{File: configFile(t, "{cluster: shop, node: a, data: d}")})
	if err != nil {
		t.Fatal(err)
	}
	configured, usual := groupOptions(c, nil), group.DefaultOptions()
	want := settings.Fields(&usual)
	for i, f := range settings.Fields(&configured) {
		if !reflect.DeepEqual(f.Value.Interface(), want[i].Value.Interface()) {
			t.Errorf("%s is %v, and %v in group.DefaultOptions", f.Key, f.Value, want[i].Value)
		}
	}
	if configured.Reads != usual.Reads {
		t.Errorf("client.reads is %v, and %v in group.DefaultOptions", configured.Reads, usual.Reads)
	}
	limits := func(o server.Options) string {
		return fmt.Sprint(o.SocketMode, o.MaxClients, o.RedisVersion, o.ForwardWait, o.ScriptLimit, o.MaxOutputBytes, o.Limits.MaxBulk)
	}
	var own server.Options
	own.EnsureDefaults()
	if got, want := limits(clientOptions(c)), limits(own); got != want {
		t.Errorf("the client settings are %s, and %s in package server", got, want)
	}
}
