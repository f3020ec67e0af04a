package kube

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// testPods returns the pods p0, p1, … from one word each. A pod is updated and ready, unless its
// word has: o outdated, a active, u unready, d down for long, c just crashed, t terminating.
func testPods(words string, now time.Time) (pods []nodePod) {
	for i, word := range strings.Fields(words) {
		has := func(letters string) bool { return strings.ContainsAny(word, letters) }
		p := nodePod{Metadata: metadata{Name: fmt.Sprint("p", i)}, outdated: has("o")}
		ready, c := condition{Type: "Ready", Status: "True", LastTransitionTime: now.Add(-time.Hour)}, containerStatus{Name: nodeContainer}
		if has("udc") {
			ready.Status = "False"
		}
		if has("c") {
			ready.LastTransitionTime = now
		}
		if !has("dc") {
			c.Started, c.State.Running = true, new(struct{})
		}
		if has("a") {
			p.Metadata.Labels = map[string]string{Label: "active"}
		}
		if has("t") {
			p.Metadata.DeletionTimestamp = now
		}
		p.Status.Conditions, p.Status.ContainerStatuses = []condition{ready}, []containerStatus{c}
		pods = append(pods, p)
	}
	return pods
}

func TestNextStep(t *testing.T) {
	answers := map[byte]error{'y': nil, 'n': errors.New("no quorum")}
	for _, x := range []struct{ name, pods, answers, want string }{
		{"nothing to do", ". . .", "yyy", ""},
		{"updated, but not ready yet", ". u .", "yyy", "p1 is not ready"},
		{"a standby is first", "oa o o", "yyy", "evict p1"},
		{"the active is last", "oa . .", "yyy", "evict p0"},
		{"a node's refusal is final", "o o o", "nyy", "p0 may not stop: no quorum"},
		{"an updated pod is down", "o o d", "yyy", "p2 is not ready"},
		{"a pod is terminating", "o o ot", "yyy", "p2 is not ready"},
		{"an outdated pod is down", "o o od", "nnn", "delete p2"},
		{"all are down", "od od od", "nnn", "delete p0"},
		{"the next, once the first has started", "u od od", "nnn", "delete p1"},
		{"the new template does not start", "d od o", "yyy", "p0 is not ready"},
		{"it may be running again", "o oc o", "nnn", "p1 may not stop: no quorum"},
		{"the others decide for a pod that is cut off", "o ou o", "nny", "evict p1"},
		{"two are not ready", "ou ou o", "yyy", "p0 is not ready"},
	} {
		now := time.Now()
		s := nextStep(testPods(x.pods, now), now, func(asked nodePod, _ string) error { return answers[x.answers[asked.name()[1]-'0']] })
		got := s.waitFor
		if s.pod.name() != "" {
			got += map[bool]string{false: "evict ", true: "delete "}[s.down] + s.pod.name()
		}
		if !strings.HasPrefix(got, x.want) || (got == "") != (x.want == "") {
			t.Errorf("%s: %q, want %q", x.name, got, x.want)
		}
	}
}
