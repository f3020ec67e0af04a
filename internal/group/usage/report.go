package usage

import (
	"bytes"
	"maps"
	"slices"
	"sort"
	"strconv"
	"strings"

	"repld/internal/kv"
	"repld/internal/operate/admin"
)

// Report collects the result of one request.
type Report struct {
	req   admin.UsageRequest
	total admin.UsageSum
	types sumsByType
	open  []openPrefix // each is a prefix of the next, and all are prefixes of the latest key

	prefixes, keys ranking
}

type sumsByType map[string]*admin.UsageSum

// openPrefix is a prefix that further keys may have.
type openPrefix struct {
	database int
	prefix   []byte
	types    sumsByType
}

// NewReport returns an empty report for a request that has passed Normalize.
func NewReport(req admin.UsageRequest) *Report {
	return &Report{req: req, types: sumsByType{}, prefixes: newRanking(req.Top), keys: newRanking(req.Top)}
}

// Add adds a key. Keys must have the request's prefix, and be ordered by database and name.
func (r *Report) Add(k kv.KeySize) {
	for n := len(r.open); n > 0 && (r.open[n-1].database != k.Database || !bytes.HasPrefix(k.Key, r.open[n-1].prefix)); n-- {
		r.closePrefix()
	}
	prefix := r.prefixOf(k.Key)
	if n := len(r.open); n == 0 || len(r.open[n-1].prefix) != len(prefix) {
		r.open = append(r.open, openPrefix{k.Database, bytes.Clone(prefix), sumsByType{}})
	}
	sum, typ := admin.UsageSum{Keys: 1, Bytes: k.Bytes}, k.Type.Name(k.Module)
	if k.Expires {
		sum.ExpiringBytes = k.Bytes
	}
	r.total.Add(sum)
	r.types.add(typ, sum)
	r.open[len(r.open)-1].types.add(typ, sum)
	r.keys.offer(k.Database, k.Key, typ, sum)
}

// prefixOf cuts key after the last of the first Depth separators that follow the request's prefix.
func (r *Report) prefixOf(key []byte) []byte {
	end := len(r.req.Prefix)
	for i, depth := end, 0; i < len(key) && depth < r.req.Depth; i++ {
		if strings.IndexByte(r.req.Separators, key[i]) >= 0 {
			end, depth = i+1, depth+1
		}
	}
	return key[:end]
}

func (r *Report) closePrefix() {
	p := r.open[len(r.open)-1]
	r.open = r.open[:len(r.open)-1]
	for _, typ := range slices.Sorted(maps.Keys(p.types)) {
		r.prefixes.offer(p.database, p.prefix, typ, *p.types[typ])
	}
}

// Finish returns the sums. Call it after the last key.
func (r *Report) Finish() admin.UsageResult {
	for len(r.open) > 0 {
		r.closePrefix()
	}
	return admin.UsageResult{Total: r.total, Types: r.types, Prefixes: r.prefixes.rows, OtherPrefixes: r.prefixes.rest, LargestKeys: r.keys.rows}
}

func (s sumsByType) add(typ string, sum admin.UsageSum) {
	if s[typ] == nil {
		s[typ] = new(admin.UsageSum)
	}
	s[typ].Add(sum)
}

// ranking keeps the largest rows in descending order, and the sum of the others.
type ranking struct {
	rows []admin.UsageRow // its capacity is the limit
	rest admin.UsageSum
}

func newRanking(limit int) ranking { return ranking{rows: make([]admin.UsageRow, 0, limit)} }

// maxNameBytes shortens names so that the largest result fits into one admin event.
const maxNameBytes = 256

func (r *ranking) offer(database int, name []byte, typ string, sum admin.UsageSum) {
	n := len(r.rows)
	at := sort.Search(n, func(i int) bool { return r.rows[i].Bytes < sum.Bytes })
	if at == cap(r.rows) {
		r.rest.Add(sum)
		return
	}
	if n == cap(r.rows) {
		r.rest.Add(r.rows[n-1].UsageSum)
		r.rows = r.rows[:n-1]
	}
	row := admin.UsageRow{Database: database, Type: typ, UsageSum: sum}
	row.Name, row.Truncated = QuoteName(name)
	r.rows = slices.Insert(r.rows, at, row)
}

// QuoteName returns a key or prefix in the form of [admin.UsageRow].
func QuoteName(name []byte) (text string, truncated bool) {
	quoted := strconv.Quote(string(name[:min(len(name), maxNameBytes)]))
	return quoted[1 : len(quoted)-1], len(name) > maxNameBytes
}
