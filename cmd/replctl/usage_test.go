package main

import (
	"strings"
	"testing"

	"repld/internal/operate/admin"
)

func TestWriteUsage(t *testing.T) {
	cache, queue := admin.UsageSum{Keys: 3, Bytes: 3072, ExpiringBytes: 2048}, admin.UsageSum{Keys: 1, Bytes: 1024}
	var got strings.Builder
	writeUsage(&got, admin.UsageResult{
		Node: "a", LSN: 7, Disk: admin.DiskUsage{State: 1, Log: 2, Checkpoints: 3, Free: 4},
		SizeLimit: &admin.SizeLimitStatus{Limit: 8192, Used: 4096, EvictKeys: []string{"cache:*"}},
		Total:     admin.UsageSum{Keys: 4, Bytes: 4096}, Types: map[string]*admin.UsageSum{"string": &cache, "list": &queue},
		Prefixes: []admin.UsageRow{{Name: "cache:", Type: "string", UsageSum: cache}}, OtherPrefixes: queue,
		LargestKeys: []admin.UsageRow{{Database: 1, Name: "queue", Truncated: true, Type: "list", UsageSum: queue}},
	})
	const want = `a at LSN 7: 4 keys, 4.0 KiB
disk: state 1 B, log 2 B, checkpoints 3 B, free 4 B
size limit: 50.0 % of 8.0 KiB used; evicts keys with a TTL that match ["cache:*"]

TYPE    KEYS     SIZE   SHARE  WITH TTL
string     3  3.0 KiB  75.0 %   2.0 KiB
list       1  1.0 KiB  25.0 %       0 B

PREFIX        DB  TYPE    KEYS     SIZE   SHARE  WITH TTL
cache:         0  string     3  3.0 KiB  75.0 %   2.0 KiB
(all others)   -  -          1  1.0 KiB  25.0 %       0 B

LARGEST KEYS  DB  TYPE     SIZE   SHARE
queue...       1  list  1.0 KiB  25.0 %
`
	if got.String() != want {
		t.Errorf("got\n%s\nwant\n%s", got.String(), want)
	}
}

func TestUsageWithoutListsKeepsTheSums(t *testing.T) {
	rows := []admin.UsageRow{{Name: "queue", UsageSum: admin.UsageSum{Keys: 1}}}
	u := withoutLists(admin.UsageResult{Total: rows[0].UsageSum, Prefixes: rows, LargestKeys: rows})
	if len(u.Prefixes)+len(u.LargestKeys) > 0 || u.OtherPrefixes != u.Total {
		t.Errorf("%+v", u)
	}
}
