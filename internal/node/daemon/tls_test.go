package daemon

import (
	"path/filepath"
	"strings"
	"testing"

	"repld/internal/operate/certs"
	"repld/internal/operate/config"
)

func TestCertificateMustCoverAnnouncedAddress(t *testing.T) {
	const old, moved, virtual = "192.0.2.12", "192.0.2.33", "192.0.2.50"
	for name, tc := range map[string]struct {
		hosts            []string
		client, sentinel string
		want             string
	}{
		"unchanged": {[]string{old}, old, old + ":26379", ""},
		"client port": {[]string{old, virtual}, moved, old + ":26379",
			old + "," + virtual + "," + moved},
		"sentinel":      {[]string{old}, old, "db2:26379", old + ",db2"},
		"not announced": {[]string{old}, moved, "", ""},
		"service name":  {[]string{"db.example.com", "127.0.0.1"}, moved, moved + ":26379", ""},
		"only a name":   {nil, moved, moved + ":26379", ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := certs.Request{Dir: t.TempDir(), Cluster: "shop", Node: "b", Hosts: tc.hosts}
			if _, err := certs.InitCA(r); err != nil {
				t.Fatal(err)
			}
			if _, err := certs.Issue(r); err != nil {
				t.Fatal(err)
			}
			cert, key := filepath.Join(r.Dir, "b.crt"), filepath.Join(r.Dir, "b.key")
			c := &config.Config{
				Client:   config.Client{TCP: tc.client + ":6379", TLSCert: cert, TLSKey: key},
				Sentinel: config.Sentinel{Listen: tc.sentinel, TLSCert: cert, TLSKey: key},
			}
			warning, err := checkConfiguredFiles(c)
			_, hosts, _ := strings.Cut(warning, "certs renew b --dir CA --host ")
			if err != nil || hosts != tc.want {
				t.Fatalf("%q, %v; want the hosts %q", warning, err, tc.want)
			}
			if hosts == "" {
				return
			}
			r.Hosts = strings.Split(hosts, ",")
			if _, err := certs.Renew(r); err != nil {
				t.Fatal(err)
			}
			if warning, err := checkConfiguredFiles(c); warning != "" || err != nil {
				t.Errorf("after the renewal: %q, %v", warning, err)
			}
		})
	}
}
