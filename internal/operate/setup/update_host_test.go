package setup

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"repld/internal/base/certfiles"
	"repld/internal/operate/certs"
)

func (s saved) moveB(former string) (UpdateResult, error) {
	u := s.request("a=192.0.2.11 b=192.0.2.33 w=192.0.2.13")
	u.Moved = map[string]string{"b": former}
	return u.Apply()
}

func TestMovedNodeLeavesNoFormerAddress(t *testing.T) {
	for _, shards := range []int{0, 2} {
		s := saved{cluster(t, "a=192.0.2.11", "b=192.0.2.12", "w=192.0.2.13:witness"), t}
		s.Shards = shards
		s.ExtraNames = []string{"db"}
		noError(t, s.WriteFiles())
		_, err := s.moveB("192.0.2.21")
		if !strings.Contains(fmt.Sprint(err), "--moved b=192.0.2.12") {
			t.Errorf("a mistyped host: %v", err)
		}
		for _, repeated := range []bool{false, true} {
			r, err := s.moveB("192.0.2.12")
			if err != nil || r.Warnings != nil || len(r.Installs) != 1 ||
				(r.Changes == nil) != repeated {
				t.Fatalf("repeated %t: %+v, %v", repeated, r, err)
			}
		}
		for _, name := range []string{"a/repld.yml", "b/repld.yml", "w/repld.yml", appSettings} {
			s.expect(name, "192.0.2.33:6379")
			if text := s.read(name); strings.Contains(text, "192.0.2.12") {
				t.Errorf("%s has the former address:\n%s", name, text)
			}
		}
		own := s.load("b").TLS
		pair := certs.Files{Cert: own.Cert, Key: own.Key}
		b, err := certfiles.Read(certfiles.Options{Files: pair})
		noError(t, err)
		hosts := certfiles.Hosts(b.Chain[0])
		if !slices.Equal(hosts, []string{"192.0.2.33", "b", "db"}) {
			t.Errorf("the certificate has the hosts %q", hosts)
		}
	}
}

func TestMovedNodeKeepsCertificateOfOtherCA(t *testing.T) {
	s := newSaved(t, 0)
	other := newSaved(t, 0)
	s.write("b/b.crt", other.read("b/b.crt"))
	if r, err := s.moveB("192.0.2.12"); !strings.Contains(fmt.Sprint(err), "put a certificate") {
		t.Fatalf("%+v, %v", r, err)
	}
	_, err := other.moveB("192.0.2.12")
	noError(t, err)
	s.write("b/b.crt", other.read("b/b.crt"))
	noError(t, os.RemoveAll(filepath.Join(s.Dir, CADir)))
	_, err = s.moveB("192.0.2.12")
	noError(t, err)
}

func TestMovedNodeNeedsNoFormerHost(t *testing.T) {
	for _, others := range []string{"", " a=192.0.2.11 w=192.0.2.13:witness"} {
		s := saved{cluster(t, strings.Fields("b=192.0.2.12"+others)...), t}
		noError(t, s.WriteFiles())
		u := s.request("b=192.0.2.33" + others)
		u.Moved = map[string]string{"b": ""}
		for range 2 {
			r, err := u.Apply()
			if err != nil || r.Warnings != nil || len(r.Installs) != 1 || !r.PeersWritten {
				t.Fatalf("with %q: %+v, %v", others, r, err)
			}
		}
		for _, name := range []string{"b/repld.yml", appSettings} {
			s.expect(name, "192.0.2.33:6379")
			if text := s.read(name); strings.Contains(text, "192.0.2.12") {
				t.Errorf("%s has the former address:\n%s", name, text)
			}
		}
	}
}

func TestLateMoveNamesTheHostOfClients(t *testing.T) {
	s := saved{cluster(t, "a=192.0.2.11", "b=192.0.2.12", "w=192.0.2.13:witness"), t}
	noError(t, s.WriteFiles())
	u := s.request("a=192.0.2.11 b=192.0.2.33 w=192.0.2.13:witness")
	for _, u.Moved = range []map[string]string{nil, {"b": ""}} {
		r, err := u.Apply()
		if err != nil || !strings.Contains(fmt.Sprint(r.Warnings), "--moved b=192.0.2.12") {
			t.Fatalf("with --moved %v: %+v, %v", u.Moved, r, err)
		}
	}
}

func TestMovedNodeKeepsRenewedHosts(t *testing.T) {
	s := newSaved(t, 0)
	_, err := certs.Renew(certs.Request{
		Dir: filepath.Join(s.Dir, CADir), Node: "b", Hosts: []string{"192.0.2.12", "db"},
	})
	noError(t, err)
	_, err = s.moveB("192.0.2.12")
	noError(t, err)
	chain, err := certs.ReadCerts(filepath.Join(s.Dir, "b/b.crt"))
	noError(t, err)
	if hosts := certfiles.Hosts(chain[0]); !slices.Equal(hosts, []string{"192.0.2.33", "b", "db"}) {
		t.Errorf("the certificate has the hosts %q", hosts)
	}
}
