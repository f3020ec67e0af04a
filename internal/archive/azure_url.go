package archive

import (
	"cmp"
	"errors"
	"net/url"
	"regexp"
	"strings"
)

var (
	azureAccountPattern   = regexp.MustCompile(`^[a-z0-9]+$`)
	azureContainerPattern = regexp.MustCompile(`^[a-z0-9]+(-[a-z0-9]+)*$`)
)

// azureLocation holds the parts of a URL azure://account/container/prefix.
type azureLocation struct {
	account, container string
	prefix             string // see [keyPrefix]
	endpoint           endpoint
}

func parseAzureURL(u *url.URL) (azureLocation, error) {
	container, path, _ := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
	at := azureLocation{account: u.Host, container: container, prefix: keyPrefix(path)}
	if u.User != nil || !azureAccountPattern.MatchString(at.account) || !azureContainerPattern.MatchString(container) {
		return at, errors.New("archive url: want azure://account/container/prefix, with the names of " +
			"the storage account and the container in lower case, and without a domain")
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return at, errors.New("archive url: invalid parameters: want ?endpoint=host:port&insecure=true")
	}
	at.endpoint, err = parseEndpoint(query)
	return at, err
}

// containerURL returns the address of the container. The endpoint of an emulator ends in /account.
func (at azureLocation) containerURL() string {
	scheme := "https://"
	if at.endpoint.insecure {
		scheme = "http://"
	}
	address := cmp.Or(at.endpoint.address, at.account+".blob.core.windows.net")
	return scheme + strings.TrimSuffix(address, "/") + "/" + at.container
}

// addQuery appends parameters to a URL. Like the client library, it writes a space as %20.
func addQuery(u *url.URL, more url.Values) {
	encoded := strings.ReplaceAll(more.Encode(), "+", "%20")
	u.RawQuery = strings.TrimPrefix(u.RawQuery+"&"+encoded, "&")
}
