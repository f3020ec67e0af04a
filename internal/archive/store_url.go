package archive

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	"repld/internal/base/secret"
)

// URLForms lists the forms of a store's URL, for messages.
const URLForms = "file:///path, s3://bucket/prefix?endpoint=host:port or azure://account/container/prefix"

// OpenStore opens the store that a URL names:
//
//	file:///backup/repld
//	s3://bucket/prefix?endpoint=host:port&region=eu-west-1&insecure=true
//	azure://account/container/prefix?endpoint=host:port/account&insecure=true
//
// All parameters are optional. With as_of=TIME, a versioned bucket of S3 is read as it was at that
// time. Credentials come from the environment (see [SecretVariables]), from the shared credentials
// file of AWS, or from the machine's role or identity.
func OpenStore(text string) (Store, error) { return openStore(text, nil) }

func openStore(text string, onWait func(message string)) (Store, error) {
	u, err := parseURL(text)
	if err != nil {
		return nil, err
	}
	var s *remoteStore
	switch u.Scheme {
	case "file":
		if u.Host != "" || !filepath.IsAbs(u.Path) || u.RawQuery != "" {
			return nil, fmt.Errorf("archive url %q: want file:///an/absolute/path", secret.RedactURL(text))
		}
		return newFileStore(u.Path), nil
	case "s3":
		s, err = newS3(u, newCredentialChain(""))
	case "azure":
		s, err = newAzure(u)
	default:
		err = fmt.Errorf("archive url %q: want %s", secret.RedactURL(text), URLForms)
	}
	if err != nil {
		return nil, err
	}
	s.outage.report = onWait
	if u.Query().Has("as_of") {
		return readOnlyStore{pastBucket{s}}, nil
	}
	return s, nil
}

// parseURL is like [url.Parse], whose errors would quote a secret.
func parseURL(text string) (*url.URL, error) {
	redacted := secret.RedactURL(text)
	if redacted != text && strings.HasPrefix(strings.ToLower(text), "azure:") {
		return nil, errors.New("archive url: remove the secret from the URL, and " + setAzureSecret)
	}
	u, err := url.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("archive url %q is not a valid URL: want %s", redacted, URLForms)
	}
	return u, nil
}

// CheckURL validates a URL without contacting the store. It ignores the credentials, because wrong
// ones must not keep a node from starting.
func CheckURL(text string) error {
	u, err := parseURL(text)
	switch {
	case err != nil:
		return err
	case u.Scheme == "azure":
		_, err := parseAzureURL(u)
		return err
	case u.Scheme == "s3" && u.User != nil:
		return errors.New("archive url: a user in the URL is not supported: S3 credentials come from " + SecretVariables(text))
	}
	s, err := OpenStore(text)
	if isReadOnly(s) {
		return errors.New("archive url: a node cannot use as_of: give it to replctl with --from")
	}
	return err
}

// SecretVariables names the variables with the credentials for a URL. It is empty for a directory.
func SecretVariables(url string) string {
	switch scheme, _, _ := strings.Cut(strings.ToLower(url), ":"); scheme {
	case "s3":
		return "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
	case "azure":
		return azureKeyVariable + " or " + azureSASVariable
	}
	return ""
}
