//go:build integration

package serial

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func txnWith(outcome Outcome) func(start, end time.Duration, ops ...Op) Txn {
	return func(start, end time.Duration, ops ...Op) Txn {
		return Txn{Client: "c", Start: start, End: end, Outcome: outcome, Ops: ops}
	}
}

var done, refused, unknown = txnWith(Committed), txnWith(Refused), txnWith(Unknown)

// abandoned returns a pop whose client has left by end.
func abandoned(start, end time.Duration) Txn {
	t := unknown(start, end, pop())
	t.Abandoned = true
	return t
}

func stale(t Txn) Txn {
	t.Stale = true
	return t
}

// A read on a replica may be old, but must show a state that has existed.
func TestStaleReads(t *testing.T) {
	writes := []Txn{done(3, 4, add("x", 7, 1)), done(5, 6, incr(1))}
	for name, tc := range map[string]struct {
		read  Txn
		valid bool
	}{
		"empty":           {done(7, 8, read("x"), get(0)), true},
		"first write":     {done(7, 8, read("x", 7), get(0)), true},
		"only the second": {done(7, 8, read("x"), get(1)), false},
		"the future":      {done(1, 2, read("x", 7), get(0)), false},
	} {
		if got := Check(append(slices.Clone(writes), stale(tc.read))); (got == nil) != tc.valid {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func piped(t Txn) Txn {
	t.Pipeline = 1
	return t
}

func add(key string, value, n int) Op   { return Op{Verb: Append, Key: key, Value: value, N: n} }
func read(key string, values ...int) Op { return Op{Verb: Read, Key: key, Values: values} }
func incr(n int) Op                     { return Op{Verb: Increment, Key: "n", N: n} }
func get(n int) Op                      { return Op{Verb: Get, Key: "n", N: n} }
func push(job int) Op                   { return Op{Verb: Push, Key: "q", Value: job} }
func pop(jobs ...int) Op                { return Op{Verb: Pop, Key: "q", Values: jobs} }
func ack(job, n int) Op                 { return Op{Verb: Ack, Key: "q", Value: job, N: n} }
func backlog(jobs ...int) Op            { return Op{Verb: Backlog, Key: "q", Values: jobs} }
func pending(jobs ...int) Op            { return Op{Verb: Pending, Key: "q", Values: jobs} }

func TestAnomalies(t *testing.T) {
	for _, tc := range []struct {
		name    string
		kind    Kind
		detail  string
		history []Txn
	}{
		{"lost append", LostWrite, "7 of", []Txn{done(1, 2, add("x", 7, 1)), done(3, 4, read("x"))}},
		{"append executed twice", Duplicate, "7 twice", []Txn{
			unknown(1, 2, add("x", 7, 0)), done(3, 4, read("x", 7, 7))}},
		{"aborted read", RefusedWrite, "received 7", []Txn{
			refused(1, 2, add("x", 7, 0)), done(3, 4, read("x", 7))}},
		{"invented value", Unwritten, "received 7", []Txn{done(1, 2, read("x", 7))}},
		{"read before the write", Unwritten, "received 7", []Txn{
			done(1, 2, read("x", 7)), done(3, 4, add("x", 7, 1))}},
		{"two actives append", Divergence, "version 1 of x", []Txn{
			done(1, 2, add("x", 7, 1)), done(1, 2, add("x", 8, 1))}},
		{"reads disagree", Divergence, "different contents", []Txn{
			unknown(1, 2, add("x", 7, 0)), unknown(1, 2, add("x", 8, 0)),
			done(3, 4, read("x", 7)), done(3, 4, read("x", 8, 7))}},
		{"wrong length", Divergence, "position 1", []Txn{
			done(1, 2, add("x", 7, 2)), done(1, 2, read("x", 7))}},
		{"own write not read", Internal, "read(x)", []Txn{done(1, 2, add("x", 7, 1), read("x"))}},
		{"write cycle", Cycle, "write-write on y", []Txn{
			done(1, 2, add("x", 7, 1), add("y", 7, 2)), done(1, 2, add("x", 8, 2), add("y", 8, 1))}},
		{"intermediate read", Cycle, "read-write on x", []Txn{
			done(1, 2, add("x", 7, 1), add("x", 8, 2)), done(1, 2, read("x", 7))}},
		{"circular information flow", Cycle, "write-read on y", []Txn{
			done(1, 2, add("x", 7, 1), read("y", 8)), done(1, 2, add("y", 8, 1), read("x", 7))}},
		{"write skew", Cycle, "read-write on y", []Txn{
			done(1, 2, read("y"), add("x", 7, 1)), done(1, 2, read("x"), add("y", 8, 1))}},
		{"long fork", Cycle, "read-write on y", []Txn{
			done(1, 2, add("x", 7, 1)), done(1, 2, add("y", 8, 1)),
			done(1, 2, read("x", 7), read("y")), done(1, 2, read("x"), read("y", 8))}},
		{"half of an unknown transaction", Cycle, "read-write on y", []Txn{
			unknown(1, 2, add("x", 7, 0), add("y", 8, 0)), done(3, 4, read("x", 7), read("y"))}},
		{"stale read", Cycle, "real time", []Txn{
			done(1, 2, add("x", 7, 1)), done(3, 4, read("y")),
			done(5, 6, read("x")), done(7, 8, read("x", 7))}},
		{"reordered pipeline", Cycle, "pipeline", []Txn{
			piped(done(1, 2, read("x", 7))), piped(done(1, 2, add("x", 7, 1)))}},
		{"lost update", Divergence, "version 1 of n", []Txn{done(1, 2, incr(1)), done(3, 4, incr(1))}},
		{"increment executed twice", Duplicate, "n is 2", []Txn{
			done(1, 2, incr(2)), refused(1, 2, incr(0)), unknown(3, 4, incr(0))}},
		{"counter decreases", Cycle, "real time", []Txn{
			unknown(1, 2, incr(0)), done(3, 4, get(1)), done(5, 6, get(0))}},
		{"job pushed after its worker left", TakenForNobody, "push(q, 7)", []Txn{
			abandoned(1, 2), done(3, 4, push(7)), done(5, 6, backlog())}},
		{"one of two workers had left", TakenForNobody, "push(q, 8)", []Txn{
			abandoned(1, 2), abandoned(1, 6), done(3, 4, push(7)), done(5, 6, push(8)), done(7, 8, backlog())}},
		{"pop executed twice", LostWrite, "jobs [7]", []Txn{
			done(1, 2, push(7)), done(3, 4, push(8)), done(5, 6, pop(8)), done(7, 8, backlog())}},
		{"job delivered twice", Duplicate, "job 7", []Txn{
			done(1, 2, push(7)), done(3, 4, pop(7)), done(5, 6, pop(7))}},
		{"pop rolled back", Duplicate, "job 7", []Txn{
			done(1, 2, push(7)), done(3, 4, pop(7)), done(5, 6, backlog(7))}},
		{"refused job delivered", RefusedWrite, "received 7", []Txn{
			refused(1, 2, push(7)), done(3, 4, pop(7))}},
		{"jobs swapped", OutOfOrder, "push(q, 7)", []Txn{
			done(1, 2, push(7)), done(3, 4, push(8)), done(5, 6, pop(8)), done(7, 8, pop(7))}},
		{"delivery rolled back", LostWrite, "was not pending", []Txn{
			done(1, 2, push(7)), done(3, 4, pop(7)), done(5, 6, ack(7, 0))}},
		{"acknowledgement rolled back", LostWrite, "still pending", []Txn{
			done(1, 2, push(7)), done(3, 4, pop(7)), done(5, 6, ack(7, 1)),
			done(7, 8, backlog(), pending(7))}},
		{"stream entry lost", LostWrite, "neither", []Txn{
			done(1, 2, push(7)), unknown(3, 4, pop()), done(5, 6, backlog(), pending())}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := Check(tc.history)
			if !slices.ContainsFunc(got, func(a Anomaly) bool {
				return a.Kind == tc.kind && strings.Contains(a.Detail, tc.detail)
			}) {
				t.Errorf("got %v, want %q with %q", got, tc.kind, tc.detail)
			}
		})
	}
}

func TestValidHistories(t *testing.T) {
	for name, history := range map[string][]Txn{
		"empty":                      nil,
		"equal times are concurrent": {done(1, 2, add("x", 7, 1)), done(2, 3, read("x"))},
		"unknown write takes effect late": {
			unknown(1, 2, add("x", 7, 0)), done(3, 4, read("x")), done(5, 6, read("x", 7))},
		"unknown write is overtaken in its pipeline": {
			piped(unknown(1, 2, add("x", 7, 0))), piped(done(1, 2, add("x", 8, 1))),
			done(3, 4, read("x", 8, 7))},
		"close still in transit": {abandoned(1, 4), done(3, 5, push(7)), done(6, 7, backlog())},
		"next worker's reply lost": {
			abandoned(1, 2), done(3, 4, push(7)), unknown(5, 6, pop()), done(7, 8, backlog())},
		"unknown pop took a job":     {done(1, 2, push(7)), unknown(3, 4, pop()), done(5, 6, backlog())},
		"queue without a final read": {done(1, 2, push(7))},
		"consumer group": {
			done(1, 2, push(7)), done(1, 2, push(8)), done(1, 2, push(9)),
			done(3, 4, pop(8)), done(5, 6, ack(8, 1)), unknown(5, 6, pop()),
			done(7, 8, backlog(9), pending(7))},
	} {
		if got := Check(history); len(got) > 0 {
			t.Errorf("%s: %v", name, got)
		}
	}
}
