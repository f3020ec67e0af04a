package archive

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
)

// The variables have the names that Azure's own tools use.
const (
	azureKeyVariable       = "AZURE_STORAGE_KEY"
	azureSASVariable       = "AZURE_STORAGE_SAS_TOKEN"
	azureClientVariable    = "AZURE_CLIENT_ID"
	azureTokenFileVariable = "AZURE_FEDERATED_TOKEN_FILE"

	setAzureSecret = "set " + azureKeyVariable + " or " + azureSASVariable +
		" in the environment, or in a readable " + EnvFile + " beside the configuration"
)

// errNoToken means that a managed or workload identity has not received a token.
var errNoToken = errors.New("no token for an Azure identity")

// azureLogin is a client with credentials.
type azureLogin struct {
	client  *container.Client
	check   string    // what an operator should check if Azure refuses them
	expires time.Time // of a SAS; zero if unknown
	policy  bool      // the SAS refers to a stored access policy
}

// remedy says what to do after Azure has refused the credentials.
func (l azureLogin) remedy() string {
	const restart = "; a node reads new credentials only when it restarts"
	if !l.expires.IsZero() && time.Now().After(l.expires) {
		return "the SAS expired at " + l.expires.Format(time.RFC3339) + ": replace " + azureSASVariable + restart
	}
	return "check " + l.check + ", and the account's network rules" + restart
}

// CredentialsExpiry returns when the credentials for a URL expire, or zero if that is unknown.
// inPolicy is set if a stored access policy has the time, which a SAS has no right to read.
func CredentialsExpiry(url string) (at time.Time, inPolicy bool) {
	store, _ := OpenStore(url) // any use of the store reports the error
	if remote, ok := store.(*remoteStore); ok {
		if azure, ok := remote.service.(*azureService); ok {
			return azure.login.expires, azure.login.policy && azure.login.expires.IsZero()
		}
	}
	return time.Time{}, false
}

// newAzureLogin uses the first of these that the environment has: an account key, a shared access
// signature (SAS), a workload identity, a managed identity. It sends no request.
func newAzureLogin(at azureLocation, transport http.RoundTripper) (azureLogin, error) {
	if key := strings.TrimSpace(os.Getenv(azureKeyVariable)); key != "" {
		return loginWithKey(at, transport, key)
	}
	if token := strings.TrimSpace(os.Getenv(azureSASVariable)); token != "" {
		return loginWithSAS(at, transport, token)
	}
	return loginWithIdentity(at, transport)
}

func loginWithKey(at azureLocation, transport http.RoundTripper, key string) (azureLogin, error) {
	credential, err := container.NewSharedKeyCredential(at.account, key)
	if err != nil {
		return azureLogin{}, fmt.Errorf("%s is not in base64: set it to a value from: "+
			"az storage account keys list --account-name %s", azureKeyVariable, at.account)
	}
	client, err := container.NewClientWithSharedKeyCredential(at.containerURL(), credential, azureOptions(transport))
	return azureLogin{client: client, check: azureKeyVariable + ", this machine's clock"}, err
}

func loginWithSAS(at azureLocation, transport http.RoundTripper, token string) (azureLogin, error) {
	sas, err := parseSAS(token)
	if err != nil {
		return azureLogin{}, err
	}
	login := azureLogin{check: "that " + azureSASVariable + " is valid and has the permissions rwdl"}
	login.policy = sas.Has("si")
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", time.DateOnly} {
		if end, err := time.Parse(layout, sas.Get("se")); err == nil {
			login.expires = end
		}
	}
	login.client, err = container.NewClientWithNoCredential(at.containerURL(), azureOptions(sasTransport{transport, sas}))
	return login, err
}

// parseSAS accepts a token alone or at the end of a URL.
func parseSAS(token string) (url.Values, error) {
	token = token[strings.IndexByte(token, '?')+1:]
	if strings.ContainsAny(token, `"'# `) {
		return nil, errors.New(azureSASVariable + " contains a quote, a space or a comment: remove it")
	}
	sas, err := url.ParseQuery(strings.ReplaceAll(token, "+", "%2B"))
	if err != nil || sas.Get("sig") == "" {
		return nil, errors.New(azureSASVariable + " is not a whole token like sv=…&sig=…: in a shell, put it in quotes")
	}
	return sas, nil
}

// sasTransport adds a SAS to each request. The layers above it, whose errors quote URLs, never see
// the signature.
type sasTransport struct {
	next http.RoundTripper
	sas  url.Values
}

// RoundTrip implements [http.RoundTripper].
func (t sasTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	signed := request.Clone(request.Context())
	addQuery(signed.URL, t.sas)
	response, err := t.next.RoundTrip(signed)
	if err == nil {
		response.Request = request
		response.Header.Del("Location") // an error would quote an invalid one
	}
	return response, err
}

func loginWithIdentity(at azureLocation, transport http.RoundTripper) (azureLogin, error) {
	if at.endpoint.insecure {
		return azureLogin{}, errors.New("an Azure identity cannot be used with insecure=true: " + setAzureSecret)
	}
	identity, err := newAzureIdentity(transport)
	if err != nil {
		return azureLogin{}, fmt.Errorf("%w: %w", errNoToken, err)
	}
	client, err := container.NewClient(at.containerURL(), explainedIdentity{identity}, azureOptions(transport))
	return azureLogin{client: client, check: "that the identity has the role Storage Blob Data Contributor"}, err
}

// newAzureIdentity avoids the library's default chain, which also runs developers' tools.
func newAzureIdentity(transport http.RoundTripper) (azcore.TokenCredential, error) {
	options := azcore.ClientOptions{
		Transport: &http.Client{Transport: transport},
		Retry:     policy.RetryOptions{MaxRetries: 2, RetryDelay: time.Second / 2, TryTimeout: metadataTimeout},
	}
	if os.Getenv(azureTokenFileVariable) != "" {
		return azidentity.NewWorkloadIdentityCredential(&azidentity.WorkloadIdentityCredentialOptions{ClientOptions: options})
	}
	managed := &azidentity.ManagedIdentityCredentialOptions{ClientOptions: options}
	if id := os.Getenv(azureClientVariable); id != "" {
		managed.ID = azidentity.ClientID(id)
	}
	return azidentity.NewManagedIdentityCredential(managed)
}

// explainedIdentity puts the errors of an identity on one line, and adds the remedy.
type explainedIdentity struct{ azcore.TokenCredential }

// GetToken implements [azcore.TokenCredential].
func (i explainedIdentity) GetToken(ctx context.Context, o policy.TokenRequestOptions) (azcore.AccessToken, error) {
	token, err := i.TokenCredential.GetToken(ctx, o)
	if err == nil {
		return token, nil
	}
	cause := err.Error()
	if failed, ok := errors.AsType[*azidentity.AuthenticationFailedError](err); ok &&
		orZero(failed.RawResponse).StatusCode == http.StatusOK {
		cause = "invalid response" // which may contain a token
	}
	words := slices.DeleteFunc(strings.Fields(cause), func(word string) bool { return strings.HasPrefix(word, "---") })
	return token, fmt.Errorf("%w (%s): assign an identity, or %s", errNoToken, strings.Join(words, " "), setAzureSecret)
}
