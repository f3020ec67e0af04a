package archive

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
)

// azurePage is the most objects in one response to a listing. Many callers need only the first.
const azurePage int32 = 1000

// A hierarchical namespace sorts the slash before all other characters, so that a listing which
// continues after a key could miss a group.
var errHierarchical = errors.New("the storage account has a hierarchical namespace (Data Lake Storage), " +
	"which is not supported: use an account without one")

// azureService keeps objects as block blobs in a container of Azure Blob Storage.
type azureService struct {
	at    azureLocation
	login azureLogin
}

func newAzure(u *url.URL) (*remoteStore, error) {
	at, err := parseAzureURL(u)
	if err != nil {
		return nil, err
	}
	store, err := newRemoteStore(at.endpoint)
	if err != nil {
		return nil, err
	}
	login, err := newAzureLogin(at, store.transport)
	if err != nil {
		return nil, fmt.Errorf("archive: %w", err)
	}
	store.service = &azureService{at, login}
	return store, nil
}

// azureOptions returns the options of a client that sends its requests through transport.
func azureOptions(transport http.RoundTripper) *container.ClientOptions {
	return &container.ClientOptions{ClientOptions: azcore.ClientOptions{
		Transport: &http.Client{
			Transport: transport,
			// A redirect would carry the credentials to another host.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
		// The pauses grow exponentially, as Azure asks of a throttled client, to about 6 s in all.
		Retry:           policy.RetryOptions{MaxRetries: 5, RetryDelay: 100 * time.Millisecond},
		PerCallPolicies: []policy.Policy{azureVersion("2026-06-06")},
	}}
}

// azureVersion is the policy that asks for a version of the service's API. The library asks for the
// newest, which reaches some regions and clouds only later, and which nothing here needs.
type azureVersion string

// Do implements [policy.Policy].
func (v azureVersion) Do(request *policy.Request) (*http.Response, error) {
	// The library spells it so, and Header.Set would add a second header.
	request.Raw().Header["x-ms-version"] = []string{string(v)}
	return request.Next()
}

func (s *azureService) blob(key string) *blockblob.Client {
	return s.login.client.NewBlockBlobClient(s.at.prefix + key)
}

func (s *azureService) url(key string) string {
	return fmt.Sprintf("azure://%s/%s/%s%s", s.at.account, s.at.container, s.at.prefix, key)
}

// azureError is an error response without its body, which can repeat a signature.
type azureError struct {
	status int
	code   bloberror.Code
}

func (e azureError) Error() string {
	return strings.TrimSpace(fmt.Sprintf("HTTP %d %s", e.status, e.code))
}

func (s *azureService) translate(err error) error {
	response, ok := errors.AsType[*azcore.ResponseError](err)
	if !ok {
		return err
	}
	switch e := (azureError{response.StatusCode, bloberror.Code(response.ErrorCode)}); {
	case e.code == bloberror.BlobNotFound:
		return ErrNotFound
	case e.code == bloberror.ContainerNotFound:
		return fmt.Errorf("%w: correct the URL, or run: az storage container create --account-name %s --name %s",
			e, s.at.account, s.at.container)
	case e.status == http.StatusUnauthorized, e.status == http.StatusForbidden:
		return refusedError{fmt.Errorf("%w: %s", e, s.login.remedy())}
	case e.code == bloberror.SnapshotsPresent:
		return refusedError{fmt.Errorf("%w: delete the blob's snapshots", e)}
	case e.status == http.StatusConflict, e.status == http.StatusPreconditionFailed:
		return refusedError{e} // the blob is immutable, leased, or in the archive tier
	case e.code == bloberror.InvalidBlockList:
		return refusedError{e} // another upload came first, and discarded the blocks of this one
	default:
		return e
	}
}

// put sends a small object in one request, and a large one as blocks that become visible together.
func (s *azureService) put(ctx context.Context, key string, r io.Reader, size int64) error {
	client := s.blob(key)
	buffer := make([]byte, min(size, partBytes))
	if size <= partBytes {
		body, checksum, err := readBlock(r, buffer)
		if err == nil {
			_, err = client.Upload(ctx, body, &blockblob.UploadOptions{TransactionalValidation: checksum})
		}
		return err
	}
	var ids []string
	for left := size; left > 0; left -= partBytes {
		body, checksum, err := readBlock(r, buffer[:min(left, partBytes)])
		if err != nil {
			return err
		}
		id := newBlockID()
		_, err = client.StageBlock(ctx, id, body, &blockblob.StageBlockOptions{TransactionalValidation: checksum})
		if err != nil {
			return err
		}
		ids = append(ids, id)
	}
	_, err := client.CommitBlockList(ctx, ids, nil)
	return err
}

// readBlock fills block, and returns it as the body of a request.
func readBlock(r io.Reader, block []byte) (io.ReadSeekCloser, blob.TransferValidationTypeMD5, error) {
	if _, err := io.ReadFull(r, block); err != nil {
		return nil, nil, err
	}
	sum := md5.Sum(block)
	return streaming.NopCloser(bytes.NewReader(block)), sum[:], nil
}

// newBlockID returns a random ID, because concurrent uploads of a blob share its uncommitted
// blocks. Azure requires that all have the same length.
func newBlockID() string {
	var id [18]byte
	_, _ = rand.Read(id[:]) // never fails
	return base64.StdEncoding.EncodeToString(id[:])
}

func (s *azureService) get(ctx context.Context, key, _ string, offset int64) (objectResponse, error) {
	r, err := s.blob(key).DownloadStream(ctx, &blob.DownloadStreamOptions{Range: blob.HTTPRange{Offset: offset}})
	if bloberror.HasCode(err, bloberror.BlobArchived, bloberror.BlobBeingRehydrated) {
		err = ErrCold
	}
	return objectResponse{body: r.Body, etag: string(orZero(r.ETag)), contentRange: orZero(r.ContentRange)}, err
}

// stat leaves Expires and Retrieved unset: Azure does not report its lifecycle rules, and a
// rehydrated blob is in another tier.
func (s *azureService) stat(ctx context.Context, key string) (ObjectInfo, error) {
	p, err := s.blob(key).GetProperties(ctx, nil)
	if err != nil {
		return ObjectInfo{}, err
	}
	return ObjectInfo{
		Key:      key,
		Size:     orZero(p.ContentLength),
		Modified: orZero(p.LastModified),
		Cold:     orZero(p.AccessTier) == string(blob.AccessTierArchive),
	}, nil
}

// list follows the markers of the pages. A page may be empty although more follow.
func (s *azureService) list(ctx context.Context, prefix, after string, fn func(ObjectInfo) error) error {
	options := container.ListBlobsFlatOptions{Prefix: new(s.at.prefix + prefix), MaxResults: new(azurePage)}
	if after > prefix {
		options.StartFrom = new(s.at.prefix + after)
	}
	pages := s.login.client.NewListBlobsFlatPager(&options)
	for pages.More() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return err
		}
		if page.Segment == nil {
			return errors.New("the response is not a list of blobs: check the endpoint and any proxy")
		}
		for _, item := range page.Segment.BlobItems {
			p := orZero(item.Properties)
			if orZero(p.ResourceType) != "" {
				return errHierarchical
			}
			err := fn(ObjectInfo{
				Key:      strings.TrimPrefix(orZero(item.Name), s.at.prefix),
				Size:     orZero(p.ContentLength),
				Modified: orZero(p.LastModified),
				Cold:     orZero(p.AccessTier) == blob.AccessTierArchive,
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// renew changes the blob's metadata, and with that its time of modification.
func (s *azureService) renew(ctx context.Context, key string) error {
	now := time.Now().UTC().Format(time.RFC3339)
	_, err := s.blob(key).SetMetadata(ctx, map[string]*string{"renewed": &now}, nil)
	return err
}

// copy aborts a copy that Azure does not complete at once, because it promises no time for that. A
// SAS is not added to the source, whose URL becomes a property that readers of the blob can see.
func (s *azureService) copy(ctx context.Context, from, to string) error {
	r, err := s.blob(to).StartCopyFromURL(ctx, s.blob(from).URL(), nil)
	if err != nil || orZero(r.CopyStatus) == blob.CopyStatusTypeSuccess {
		return err
	}
	_, err = s.blob(to).AbortCopyFromURL(ctx, orZero(r.CopyID), nil)
	return errors.Join(errors.New("the copy was not completed at once"), err)
}

func (s *azureService) delete(ctx context.Context, key string) error {
	_, err := s.blob(key).Delete(ctx, nil)
	return err
}

// removePartialUploads has nothing to do, because Azure discards uncommitted blocks after a week.
func (*azureService) removePartialUploads(context.Context, string, time.Time) error { return nil }

// orZero returns the value of an optional field.
func orZero[T any](field *T) (value T) {
	if field != nil {
		value = *field
	}
	return value
}
