package archive

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// login finds the credentials of a bucket: the first of its places that has some. Without any, requests are not signed, as for a bucket that is open to all; when such a one is refused, missing tells
// where was looked and what was there.
type login struct {
	places []place

	mu    sync.Mutex
	found credentials.Provider // nil: none
	why   error                // why not
}

// place is where credentials may be.
type place struct {
	name string
	credentials.Provider
}

// metadataTimeout bounds each question to the machine's metadata service, which most machines do not have.
const metadataTimeout = 5 * time.Second

// newLogin looks in the environment, in the file of the AWS tools, and for the machine's role at its metadata service; metadata is the address of another one, for tests.
func newLogin(metadata string) *login {
	return &login{places: []place{
		{"AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", &credentials.EnvAWS{}},
		{"MINIO_ROOT_USER and MINIO_ROOT_PASSWORD", &credentials.EnvMinio{}},
		{"the shared credentials file", &credentials.FileAWSCredentials{}},
		{"the machine's role", &credentials.IAM{Endpoint: metadata, Client: &http.Client{Timeout: metadataTimeout}}},
	}}
}

var errNotSet = errors.New("not set")

// RetrieveWithCredContext implements credentials.Provider.
func (l *login) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.found, l.why = nil, nil
	var why []string
	for _, p := range l.places {
		v, err := p.RetrieveWithCredContext(cc)
		if err == nil && v.AccessKeyID != "" && v.SecretAccessKey != "" {
			l.found = p
			return v, nil
		}
		if err == nil {
			err = errNotSet
		}
		why = append(why, fmt.Sprintf("%s: %v", p.name, err))
	}
	l.why = fmt.Errorf("the request was not signed because there are no credentials (%s)", strings.Join(why, "; "))
	return credentials.Value{SignerType: credentials.SignatureAnonymous}, nil
}

// Retrieve implements credentials.Provider.
func (l *login) Retrieve() (credentials.Value, error) { return l.RetrieveWithCredContext(nil) }

// IsExpired implements credentials.Provider.
func (l *login) IsExpired() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.found == nil || l.found.IsExpired()
}

// missing says why there are no credentials, nil if there are.
func (l *login) missing() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.why
}
