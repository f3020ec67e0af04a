package certfiles

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type issued struct {
	*x509.Certificate
	key ed25519.PrivateKey
}

// issue returns a certificate that is valid for so many days. Without an issuer it signs itself.
func issue(t *testing.T, name string, days int, issuer *issued) *issued {
	public, key, err := ed25519.GenerateKey(nil)
	must(t, err)
	c := &issued{key: key, Certificate: &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().AddDate(0, 0, days),
		IsCA: name != "leaf", BasicConstraintsValid: true,
	}}
	issuer = cmp.Or(issuer, c)
	der, err := x509.CreateCertificate(rand.Reader, c.Certificate, issuer.Certificate, public, issuer.key)
	must(t, err)
	c.Certificate, err = x509.ParseCertificate(der)
	must(t, err)
	return c
}

func write(t *testing.T, dir string, chain, cas []*issued) Options {
	f := Files{CA: dir + "/ca.crt", Cert: dir + "/own.crt", Key: dir + "/own.key"}
	for path, all := range map[string][]*issued{f.Cert: chain, f.CA: cas} {
		var text bytes.Buffer
		for _, c := range all {
			must(t, pem.Encode(&text, &pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))
		}
		must(t, os.WriteFile(path, text.Bytes(), 0o600))
	}
	der, err := x509.MarshalPKCS8PrivateKey(chain[0].key)
	must(t, err)
	must(t, os.WriteFile(f.Key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600))
	return Options{Files: f}
}

func TestEarliestExpiryInChainIsReported(t *testing.T) {
	root, old := issue(t, "root", 900, nil), issue(t, "old", 2, nil)
	middle := issue(t, "middle", 3, root)
	for name, tc := range map[string]struct {
		chain, cas []*issued
		want       string
	}{
		"leaf":         {[]*issued{issue(t, "leaf", 1, root)}, []*issued{root}, "leaf"},
		"intermediate": {[]*issued{issue(t, "leaf", 90, middle), middle}, []*issued{root}, "middle"},
		"signing CA":   {[]*issued{issue(t, "leaf", 90, old)}, []*issued{root, old}, "old"},
		"clients' CA":  {[]*issued{issue(t, "leaf", 90, root)}, []*issued{old}, "old"},
		"unused CA":    {[]*issued{issue(t, "leaf", 90, root), old}, []*issued{old, root}, ""},
	} {
		l, err := Open(write(t, t.TempDir(), tc.chain, tc.cas))
		must(t, err)
		got := l.Problems(time.Now())
		if len(got) != min(len(tc.want), 1) || (got != nil && !strings.Contains(got[0], strconv.Quote(tc.want))) {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

func TestFailedLoadIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, root := t.TempDir(), issue(t, "root", 900, nil)
		var failure error
		o := write(t, dir, []*issued{root}, []*issued{root})
		o.Check = func(*Bundle) error { return failure }
		l, err := Open(o)
		must(t, err)
		expect := func(want *issued, problems int) {
			t.Helper()
			if got := l.Problems(time.Now()); !l.Current().Chain[0].Equal(want.Certificate) || len(got) != problems {
				t.Fatalf("%s is in use, with the problems %q", l.Current().Chain[0].Subject, got)
			}
		}
		renewed := issue(t, "leaf", 90, root)
		write(t, dir, []*issued{renewed, root}, []*issued{root})
		must(t, os.Chmod(o.Key, 0o644))
		expect(root, 1)
		must(t, os.Chmod(o.Key, 0o600))
		expect(renewed, 0)

		failure = errors.New("too many open files")
		write(t, dir, []*issued{root}, []*issued{root})
		expect(renewed, 1)
		failure = nil
		time.Sleep(retryInterval)
		expect(root, 0)

		before := l.Current()
		must(t, l.Reload())
		if l.Current() != before {
			t.Error("a reload of the same files would end the TLS sessions")
		}
	})
}

func TestTruncatedBundleIsRefused(t *testing.T) {
	root := issue(t, "root", 900, nil)
	o := write(t, t.TempDir(), []*issued{root}, []*issued{root, root})
	info, err := os.Stat(o.CA)
	must(t, err)
	must(t, os.Truncate(o.CA, info.Size()-100))
	if _, err := Read(o); err == nil {
		t.Error("half of the bundle was loaded")
	}
}

func TestChainIsCompletedFromIssuers(t *testing.T) {
	root := issue(t, "root", 900, nil)
	middle := issue(t, "middle", 900, root)
	o := write(t, t.TempDir(), []*issued{issue(t, "leaf", 900, middle)},
		[]*issued{root, issue(t, "other", 900, root), middle})
	o.Issuers, o.CA = o.CA, ""
	b, err := Read(o)
	must(t, err)
	if sent := b.Own[0].Certificate; len(sent) != 2 || !bytes.Equal(sent[1], middle.Raw) {
		t.Errorf("%d certificates are sent", len(sent))
	}
}
