//go:build integration

package archive

import (
	"errors"
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"

	"repld/test/support/azurite"
)

func TestAzureWithSAS(t *testing.T) {
	server := azurite.Start(t)
	server.UseSAS("rl")
	if err := CheckWritable(t.Context(), server.URL(""), "a"); !IsRefused(err) || !strings.Contains(err.Error(), "rwdl") {
		t.Errorf("without permission to write: %v", err)
	}
	server.UseSAS("rwdl")
	checkContract(t, server.URL(""))
}

// A missing container must not look like an empty archive, on which nodes would start empty.
func TestAzureWithoutContainer(t *testing.T) {
	server := azurite.Start(t)
	_, err := server.Container.Delete(t.Context(), nil)
	must(t, err)
	o := Options{URL: server.URL("at"), Cluster: "shop", Create: true}
	_, err = Open(t.Context(), o)
	if err == nil || errors.Is(err, ErrNotFound) || !strings.Contains(err.Error(), "container create") {
		t.Errorf("got %v", err)
	}
	_, err = server.Container.Create(t.Context(), nil)
	must(t, err)
	_, err = Open(t.Context(), o)
	must(t, err)
}

func TestAzureArchiveTier(t *testing.T) {
	server := azurite.Start(t)
	a, err := Open(t.Context(), Options{URL: server.URL(""), Cluster: "shop", Create: true})
	must(t, err)
	src := source(t, 4, "one")
	old := mustBackUp(t, a, src)
	object := server.Container.NewBlobClient(a.objectKey(objectName(old.Files[0].Object)))
	_, err = object.SetTier(t.Context(), blob.AccessTierArchive, nil)
	must(t, err)
	if _, err := a.Check(t.Context(), false, nil); err == nil {
		t.Error("the check accepts a backup that cannot be read")
	}
	if err := readBack(t, a, old); !errors.Is(err, ErrCold) {
		t.Errorf("read: %v", err)
	}
	must(t, readBack(t, a, mustBackUp(t, a, src)))
}
