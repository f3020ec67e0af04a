// Package azurite runs Azurite, Microsoft's emulator of Azure Blob Storage, on loopback.
package azurite

import (
	"crypto/rand"
	"encoding/base64"
	"net"
	"net/http"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/sas"

	"repld/test/support/freeport"
	"repld/test/support/proc/proctest"
	"repld/test/support/testenv"
)

const (
	account    = "shopstorage"
	apiVersion = "2022-11-02"
)

// Server is an emulator with one account and its container "copies".
type Server struct {
	Key       string // of the account
	Container *container.Client

	t        testing.TB
	endpoint string
}

// Start runs the program that the variable AZURITE names until the test ends, and puts the
// account's key into the environment. Without that variable, it skips the test.
func Start(t testing.TB) *Server {
	t.Helper()
	program := testenv.OptIn(t, "AZURITE", "the path of azurite-blob, as make test-azure does")
	s := &Server{t: t, Key: base64.StdEncoding.EncodeToString([]byte(rand.Text()))}
	addr, err := freeport.Addr()
	s.must(err)
	host, port, err := net.SplitHostPort(addr)
	s.must(err)
	s.endpoint = addr + "/" + account

	cmd := exec.Command(program, "--blobHost", host, "--blobPort", port,
		"--disableTelemetry", "--inMemoryPersistence", "--silent")
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "AZURITE_ACCOUNTS="+account+":"+s.Key)
	proctest.Start(t, cmd)

	key, err := container.NewSharedKeyCredential(account, s.Key)
	s.must(err)
	var options container.ClientOptions
	options.PerCallPolicies = []policy.Policy{knownVersion{}}
	s.Container, err = container.NewClientWithSharedKeyCredential("http://"+s.endpoint+"/copies", key, &options)
	s.must(err)
	untilStarted := policy.RetryOptions{MaxRetries: 600, MaxRetryDelay: 200 * time.Millisecond}
	_, err = s.Container.Create(policy.WithRetryOptions(t.Context(), untilStarted), nil)
	s.must(err)
	t.Setenv("AZURE_STORAGE_KEY", s.Key)
	return s
}

// knownVersion is the policy that replaces the library's API version, which can be newer than the
// emulator. Azurite's own check stays on, so that it also applies to the requests of repld.
type knownVersion struct{}

func (knownVersion) Do(request *policy.Request) (*http.Response, error) {
	request.Raw().Header["x-ms-version"] = []string{apiVersion} // as the library spells it
	return request.Next()
}

// URL returns the URL of an archive in the container.
func (s *Server) URL(prefix string) string {
	return "azure://" + account + "/copies/" + prefix + "?insecure=true&endpoint=" + s.endpoint
}

// UseSAS replaces the key in the environment by a shared access signature with permissions such
// as "rl".
func (s *Server) UseSAS(permissions string) {
	key, err := container.NewSharedKeyCredential(account, s.Key)
	s.must(err)
	token, err := sas.BlobSignatureValues{
		Version:       apiVersion,
		ContainerName: "copies",
		Permissions:   permissions,
		ExpiryTime:    time.Now().UTC().Add(time.Hour),
	}.SignWithSharedKey(key)
	s.must(err)
	s.t.Setenv("AZURE_STORAGE_SAS_TOKEN", token.Encode())
	s.t.Setenv("AZURE_STORAGE_KEY", "")
}

func (s *Server) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
