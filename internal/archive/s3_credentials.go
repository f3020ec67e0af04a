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

// credentialChain takes a bucket's credentials from the first source that has some. Without
// credentials, requests are unsigned, as for a public bucket. If such a request is rejected,
// missing reports the result of each source.
type credentialChain struct {
	sources []credentialSource

	mu    sync.Mutex
	found credentials.Provider // nil if no source has credentials
	why   error                // why found is nil
}

// credentialSource is a named provider of credentials.
type credentialSource struct {
	name string
	credentials.Provider
}

// metadataTimeout limits each request to the instance metadata service, which most machines lack.
const metadataTimeout = 5 * time.Second

// newCredentialChain returns a chain of the environment, the AWS credentials file and the instance
// role. Tests set metadataAddr to replace the metadata service.
func newCredentialChain(metadataAddr string) *credentialChain {
	return &credentialChain{sources: []credentialSource{
		{"AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", &credentials.EnvAWS{}},
		{"MINIO_ROOT_USER and MINIO_ROOT_PASSWORD", &credentials.EnvMinio{}},
		{"the shared credentials file", &credentials.FileAWSCredentials{}},
		{"the machine's role", &credentials.IAM{Endpoint: metadataAddr, Client: &http.Client{Timeout: metadataTimeout}}},
	}}
}

var errNotSet = errors.New("not set")

// RetrieveWithCredContext implements credentials.Provider.
func (l *credentialChain) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.found, l.why = nil, nil
	var why []string
	for _, p := range l.sources {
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
	l.why = fmt.Errorf("the request was not signed because there are no credentials (%s); "+
		"set them in the environment, or in a readable %s beside the configuration",
		strings.Join(why, "; "), EnvFile)
	return credentials.Value{SignerType: credentials.SignatureAnonymous}, nil
}

// Retrieve implements credentials.Provider.
func (l *credentialChain) Retrieve() (credentials.Value, error) {
	return l.RetrieveWithCredContext(nil)
}

// IsExpired implements credentials.Provider.
func (l *credentialChain) IsExpired() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.found == nil || l.found.IsExpired()
}

// notFoundErr returns the reason why no credentials were found, or nil.
func (l *credentialChain) notFoundErr() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.why
}
