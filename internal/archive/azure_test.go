package archive

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
)

// testSecret is valid base64.
const testSecret = "TopSecret000"

// handlerTransport answers every request in memory.
type handlerTransport http.HandlerFunc

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	response := w.Result()
	response.Request = r
	return response, nil
}

// setAzureEnv leaves only the given variables of Azure in the environment.
func setAzureEnv(t *testing.T, env map[string]string) {
	for _, name := range []string{azureKeyVariable, azureSASVariable, azureClientVariable, azureTokenFileVariable} {
		t.Setenv(name, "")
	}
	for name, value := range env {
		t.Setenv(name, value)
	}
}

// openAzure returns a store whose requests, including those for tokens, all go to transport.
func openAzure(t *testing.T, transport http.RoundTripper) Store {
	s, err := OpenStore("azure://account/copies/at?endpoint=blob.invalid")
	must(t, err)
	s.(*remoteStore).transport.next = transport
	return s
}

func listKeys(t *testing.T, s Store, prefix, after string) string {
	t.Helper()
	var keys []string
	must(t, s.List(t.Context(), prefix, after, func(i ObjectInfo) error {
		keys = append(keys, i.Key)
		return nil
	}))
	return strings.Join(keys, " ")
}

func blobPage(next string, names ...string) string {
	page := "<EnumerationResults><Blobs>"
	for _, name := range names {
		page += "<Blob><Name>" + name + "</Name><Properties/></Blob>"
	}
	return page + "</Blobs><NextMarker>" + next + "</NextMarker></EnumerationResults>"
}

func TestAzureListingStartsAtKeyAndPassesEmptyPages(t *testing.T) {
	setTestKeys(t)
	pages := map[string]string{"": blobPage("2", "at/k1", "at/k2"), "2": blobPage("3"), "3": blobPage("", "at/k3")}
	s := openAzure(t, handlerTransport(func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		if fmt.Sprint(query["prefix"], query["startFrom"]) != "[at/k] [at/k1]" {
			t.Errorf("request: %s", r.URL)
		}
		fmt.Fprint(w, pages[query.Get("marker")])
	}))
	if keys := listKeys(t, s, "k", "k1"); keys != "k2 k3" {
		t.Errorf("got %s", keys)
	}
}

// An update of the library must not raise the version, because a region may not have it yet.
func TestAzureAsksForOneVersion(t *testing.T) {
	setTestKeys(t)
	var versions []string
	s := openAzure(t, handlerTransport(func(w http.ResponseWriter, r *http.Request) {
		for name, values := range r.Header {
			if strings.EqualFold(name, "x-ms-version") {
				versions = append(versions, values...)
			}
		}
		fmt.Fprint(w, blobPage(""))
	}))
	listKeys(t, s, "", "")
	if got := strings.Join(versions, " "); got != "2026-06-06" {
		t.Errorf("asked for %q", got)
	}
}

func TestAzureRefusesUnusableListings(t *testing.T) {
	setTestKeys(t)
	hierarchical := strings.Replace(blobPage("", "at/k"),
		"<Properties/>", "<Properties><ResourceType>file</ResourceType></Properties>", 1)
	for page, want := range map[string]string{"": "not a list", "<html/>": "not a list", hierarchical: "hierarchical"} {
		s := openAzure(t, handlerTransport(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, page) }))
		err := s.List(t.Context(), "", "", func(ObjectInfo) error { return nil })
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v", page, err)
		}
	}
}

func TestAzureErrors(t *testing.T) {
	setAzureEnv(t, map[string]string{azureSASVariable: "https://blob.invalid/copies?sv=1&sig=" + testSecret + "+%3D"})
	for _, tc := range []struct {
		status int
		code   string
		want   error
	}{
		{http.StatusNotFound, "BlobNotFound", ErrNotFound},
		{http.StatusNotFound, "ContainerNotFound", nil},
		{http.StatusNotFound, "", nil},
		{http.StatusForbidden, "AuthenticationFailed", fs.ErrPermission},
		{http.StatusConflict, "BlobImmutableDueToPolicy", fs.ErrPermission},
		{http.StatusConflict, "BlobArchived", fs.ErrPermission},
		{http.StatusBadRequest, "InvalidBlockList", fs.ErrPermission},
		{http.StatusFound, "", nil},
	} {
		s := openAzure(t, handlerTransport(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Get("sig") != testSecret+"+=" || r.URL.Host != "blob.invalid" {
				t.Errorf("request: %s", r.URL)
			}
			w.Header().Set("X-Ms-Error-Code", tc.code)
			w.Header().Set("Location", "https://other.invalid/")
			http.Error(w, r.URL.String(), tc.status)
		}))
		err := s.Put(t.Context(), "k", strings.NewReader("x"), 1)
		if err == nil || strings.Contains(err.Error(), testSecret) ||
			errors.Is(err, ErrNotFound) != (tc.want == ErrNotFound) || IsRefused(err) != (tc.want == fs.ErrPermission) {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}

func TestAzureErrorsQuoteNoSecret(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err == nil || strings.Contains(err.Error(), testSecret) {
			t.Errorf("got %v", err)
		}
	}
	for _, form := range []string{
		"azure://account/copies?sv=1&sig=%s", "azure://account:%s/x@copies", "azure://%s@account/copies",
		"azure://account/copies?key=%s", "azure://account/copies&sig=%s", "https://blob.invalid/copies?sig=%s",
		"AccountName=account;AccountKey=%s", "az://copies?AZURE_STORAGE_KEY=%s",
	} {
		check(CheckURL(fmt.Sprintf(form, testSecret)))
	}
	for _, name := range []string{azureKeyVariable, azureSASVariable} {
		const url = "azure://account/copies?endpoint=blob.invalid"
		setAzureEnv(t, map[string]string{name: "sig=" + testSecret + " # until May"})
		must(t, CheckURL(url))
		_, err := OpenStore(url)
		check(err)
	}
	setAzureEnv(t, map[string]string{azureSASVariable: "sig=" + testSecret})
	synctest.Test(t, func(t *testing.T) { check(openAzure(t, brokenTransport{}).Delete(t.Context(), "k")) })
}

func TestAzureNamesExpiryOfSAS(t *testing.T) {
	for _, end := range []string{"2020-05-01", "2020-05-01T00%3A00Z", "2020-05-01T00:00:00Z"} {
		setAzureEnv(t, map[string]string{azureSASVariable: "sig=x&se=" + end})
		s := openAzure(t, handlerTransport(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
		if err := s.Delete(t.Context(), "k"); !strings.Contains(fmt.Sprint(err), "expired at 2020-05-01T00:00:00Z") {
			t.Errorf("%s: %v", end, err)
		}
	}
}

type brokenTransport struct{}

func (brokenTransport) RoundTrip(*http.Request) (*http.Response, error) { return nil, errBroken }

func TestAzureRepeatsThrottledUpload(t *testing.T) {
	setTestKeys(t)
	synctest.Test(t, func(t *testing.T) {
		statuses := []int{http.StatusServiceUnavailable, http.StatusInternalServerError, http.StatusCreated}
		s := openAzure(t, handlerTransport(func(w http.ResponseWriter, r *http.Request) {
			if body, err := io.ReadAll(r.Body); string(body) != "x" {
				t.Errorf("sent %q: %v", body, err)
			}
			w.WriteHeader(statuses[0])
			statuses = statuses[1:]
		}))
		must(t, s.Put(t.Context(), "k", strings.NewReader("x"), 1))
	})
}

// serveIdentities gives tokens to the managed identity "machine" and to the workload "pod", and
// lets them delete blobs.
func serveIdentities(w http.ResponseWriter, r *http.Request) {
	const authority = "https://login.invalid/adfs"
	w.Header().Set("Content-Type", "application/json")
	switch {
	case r.Header.Get("Authorization") == "Bearer "+testSecret:
		w.WriteHeader(http.StatusAccepted)
	case strings.HasSuffix(r.URL.Path, "openid-configuration"):
		fmt.Fprintf(w, `{"issuer": %q, "authorization_endpoint": %[1]q, "token_endpoint": %[1]q}`, authority)
	case r.FormValue("client_id") == "machine", r.FormValue("client_assertion") == "pod":
		fmt.Fprintf(w, `{"access_token": %q, "expires_in": 3600, "token_type": "Bearer"}`, testSecret)
	default:
		http.Error(w, `{"error": "Identity not found"}`, http.StatusBadRequest)
	}
}

func TestAzureIdentities(t *testing.T) {
	t.Setenv("IDENTITY_ENDPOINT", "http://identity.invalid")
	t.Setenv("IDENTITY_HEADER", "test")
	t.Setenv("AZURE_AUTHORITY_HOST", "https://login.invalid")
	t.Setenv("AZURE_TENANT_ID", "adfs")
	file := filepath.Join(t.TempDir(), "token")
	must(t, os.WriteFile(file, []byte("pod"), 0o600))
	deleteWith := func(env map[string]string) error {
		setAzureEnv(t, env)
		return openAzure(t, handlerTransport(serveIdentities)).Delete(t.Context(), "k")
	}
	must(t, deleteWith(map[string]string{azureClientVariable: "machine"}))
	must(t, deleteWith(map[string]string{azureClientVariable: "app", azureTokenFileVariable: file}))
	err := deleteWith(nil)
	if !errors.Is(err, errNoToken) || !strings.Contains(err.Error(), "Identity not found") || strings.Contains(err.Error(), "\n") {
		t.Errorf("without an identity: %v", err)
	}
}

func TestAdoptAzureCredentials(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "of another service")
	dir := t.TempDir()
	text := "export " + azureSASVariable + "='sv=1&sig=x'\r\n" + azureTokenFileVariable + "=other"
	must(t, os.WriteFile(filepath.Join(dir, EnvFile), []byte(text), 0o600))
	for own, want := range map[string]string{"": "sv=1&sig=x", testSecret: ""} {
		setAzureEnv(t, map[string]string{azureKeyVariable: own})
		AdoptCredentials(filepath.Join(dir, "repld.yml"))
		if got := os.Getenv(azureSASVariable) + os.Getenv(azureTokenFileVariable); got != want {
			t.Errorf("with the key %q: got %q, want %q", own, got, want)
		}
	}
}

func TestExpiryOfSAS(t *testing.T) {
	for token, want := range map[string]struct {
		year     int
		inPolicy bool
	}{
		"se=2031-01-01": {2031, false}, "si=p&se=2031-01-01": {2031, false}, "si=p": {1, true},
	} {
		setAzureEnv(t, map[string]string{azureSASVariable: token + "&sig=x"})
		at, inPolicy := CredentialsExpiry("azure://account/copies?endpoint=blob.invalid")
		if at.Year() != want.year || inPolicy != want.inPolicy {
			t.Errorf("%s: expires at %v, in a policy: %v", token, at, inPolicy)
		}
	}
}
