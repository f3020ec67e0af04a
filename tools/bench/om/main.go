// Command om keeps a document in a JSON repository of rueidis, for test/clients. Run it as
// "om GROUP ID SENTINEL...". It adds entries until it is stopped, and prints "ok N" with their
// number, or "err REASON". It is a module of its own, for a release of rueidis that includes om.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/redis/rueidis"
	"github.com/redis/rueidis/om"
)

type ledger struct {
	ID      string   `json:"id" redis:",key"`
	Version int64    `json:"version" redis:",ver"`
	Entries []string `json:"entries"`
}

func main() {
	client, err := rueidis.NewClient(rueidis.ClientOption{
		Sentinel: rueidis.SentinelOption{MasterSet: os.Args[1]}, InitAddress: os.Args[3:],
	})
	if err != nil {
		panic(err)
	}
	repository := om.NewJSONRepository("ledger", ledger{}, client)
	for range time.Tick(20 * time.Millisecond) {
		if n, err := addEntry(context.Background(), repository, os.Args[2]); err != nil {
			fmt.Printf("err %q\n", err)
		} else {
			fmt.Println("ok", n)
		}
	}
}

// addEntry reads through the client-side cache. Save refuses a stale copy by its version.
func addEntry(ctx context.Context, repository om.Repository[ledger], id string) (entries int, err error) {
	l, err := repository.FetchCache(ctx, id, time.Hour)
	if om.IsRecordNotFound(err) {
		l, err = &ledger{ID: id}, nil
	}
	if err != nil {
		return 0, err
	}
	l.Entries = append(l.Entries, fmt.Sprintf("%200d", len(l.Entries)))
	return len(l.Entries), repository.Save(ctx, l)
}
