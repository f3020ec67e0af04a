package failover_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
)

// Two candidates have read the same revision of the token. Only one of them wins the next epoch.
func ExampleStore() {
	ctx := context.Background()
	store, err := failover.OpenFileStore(failover.FileStoreOptions{FS: vfs.NewMem(), Dir: "/"})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	seen, err := store.Load(ctx)
	if err != nil {
		log.Fatal(err)
	}

	for _, candidate := range []string{"a", "b"} {
		claim := failover.Record{Epoch: seen.Epoch + 1, Holder: candidate}
		switch token, err := store.CompareAndSet(ctx, seen.Rev, claim); {
		case err == nil:
			fmt.Printf("%s holds epoch %d\n", candidate, token.Epoch)
		case errors.Is(err, failover.ErrConflict):
			fmt.Printf("%s lost to %s\n", candidate, token.Holder)
		default:
			log.Fatal(err)
		}
	}
	// Output:
	// a holds epoch 1
	// b lost to a
}
