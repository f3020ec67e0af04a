package main

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"repld/internal/operate/admin"
	"repld/wal"
)

// reportOf has a node a, b and so on for each character: a digit is its digest, "i" the digest 1
// with inconsistent keys, "d" damage and "-" no answer. "s" is skipped, and so are "=", "x" and
// "?", whose logs are equal, different and unknown.
func reportOf(copies string) (r verifyReport) {
	r.Mark, r.OK = wal.Position{Epoch: 1, LSN: 5}, strings.Trim(copies, copies[:1]) == "" && strings.ContainsAny(copies, "12")
	for i, c := range copies {
		d := admin.NodeDigest{Node: string(rune('a' + i))}
		switch c {
		case '1', 'i':
			d.Digest = 1
		case '2':
			d.Digest = 2
		case 'd': // as released versions word it
			d.Error = "digest state: walk rows: state is damaged: pebble: checksum mismatch"
		default:
			d.Error, d.Skipped = "no digest", c != '-'
		}
		if c == 'i' {
			d.Inconsistent = []string{"key k"}
		}
		if log := map[rune]string{'=': "in", 'x': "not-in", '?': "unknown"}[c]; log != "" {
			r.Logs = append(r.Logs, admin.ReceiptVerdict{Node: d.Node, Verdict: log})
		}
		r.Nodes = append(r.Nodes, d)
	}
	return r
}

func TestVerifyOutcomeOfEveryCombination(t *testing.T) {
	var check func(copies string)
	check = func(copies string) {
		has := func(kinds string) bool { return strings.ContainsAny(copies, kinds) }
		want, code := outcomeEqual, exitOK
		switch {
		case has("idx") || (has("1") && has("2")):
			want, code = outcomeFailed, exitDifference
		case has("-?") || (has("s=") && strings.Count(copies, "1")+strings.Count(copies, "2") < 2):
			want, code = outcomeIncomplete, exitError
		case has("s="):
			want = outcomePartial
		}
		got, summary := reportOf(copies).judge(nil)
		if got != want || got.exitCode() != code || strings.Contains(summary, "all copies") != (want == outcomeEqual) {
			t.Fatalf("%s: %s, %s; want %s", copies, got, summary, want)
		}
		for _, next := range "12id-s=x?" {
			if len(copies) < 4 {
				check(copies + string(next))
			}
		}
	}
	for _, first := range "12id-s=x?" {
		check(string(first))
	}
}

func TestVerifySaysWhatItHasNotCompared(t *testing.T) {
	const want = "the copies on a, c are equal at LSN 5 of epoch 1; b was skipped; " +
		"d has the marker, but its log and data were not read"
	if _, got := reportOf("1s1=").judge(nil); got != want {
		t.Error(got)
	}
}

// R38: a purge refuses while such an alarm is raised, and sends the operator to verify.
func TestSkippingDoesNotSettleAnEarlierDifference(t *testing.T) {
	nodes := []admin.NodeStatus{{Node: "c", AlarmNames: []string{"copies-differ"}}}
	if got, summary := reportOf("11=").judge(nodes); got != outcomeIncomplete {
		t.Errorf("%s, %s", got, summary)
	}
}

// The node that runs the verification stops for its own damage, before or after the result.
func TestDamageIsReportedAlthoughItsNodeStops(t *testing.T) {
	for _, ended := range []error{nil, io.ErrUnexpectedEOF} {
		api := admin.NewServer(admin.Options{Active: func() bool { return true }})
		admin.Status.Handle(api, func(context.Context, admin.Scope) (admin.ClusterStatus, error) {
			return admin.ClusterStatus{}, io.ErrUnexpectedEOF
		})
		admin.Verify.Handle(api, func(_ context.Context, _ admin.VerifyRequest, emit func(admin.Event)) (admin.VerifyResult, error) {
			out := reportOf("d11").VerifyResult
			emit(admin.Event{Damaged: &out.Nodes[0]})
			return out, ended
		})
		a := newApp(ioStreams{out: io.Discard, err: io.Discard})
		r, err := a.verifyGroup(t.Context(), admin.NewClientOver("a", handlerTransport{api}), admin.VerifyRequest{})
		if err != nil || r.Outcome != outcomeFailed || !strings.Contains(r.Summary, "on a is damaged") {
			t.Errorf("after %v: %+v, %v", ended, r, err)
		}
	}
}

func TestVerifyNamesTheGroupsThatItLeavesOut(t *testing.T) {
	api := admin.NewServer(admin.Options{Active: func() bool { return true }})
	admin.Verify.Handle(api, func(context.Context, admin.VerifyRequest, func(admin.Event)) (admin.VerifyResult, error) {
		return reportOf("11").VerifyResult, nil
	})
	mux := http.NewServeMux()
	mux.Handle("/", api)
	mux.HandleFunc(admin.PathGroups, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `["default", "orders"]`)
	})
	for _, group := range []string{"", "default"} {
		a := newApp(ioStreams{out: io.Discard, err: io.Discard})
		a.group = group
		r, err := a.verifyGroup(t.Context(), admin.NewClientOver("a", handlerTransport{mux}), admin.VerifyRequest{})
		if err != nil || r.Outcome != outcomeEqual || strings.Contains(r.Summary, "for orders") != (group == "") {
			t.Errorf("--group %q: %s, %v", group, r.Summary, err)
		}
	}
}
