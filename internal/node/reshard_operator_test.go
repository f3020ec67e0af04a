//go:build integration

package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/operate/certs"
	"repld/internal/reshard/protocol"
	"repld/test/support/bubble"
)

// fillSlowly writes data that takes minutes at the rate that it then sets.
func (p *reshardPair) fillSlowly() {
	p.mustControl(protocol.ControlRequest{Do: protocol.DoStart, Rate: new(int64(16 << 10))})
	c := p.at(p.old[0])
	for i := range 40 {
		c.expect(fmt.Sprintf("SET k%d %s", i, strings.Repeat("x", 50_000)), "+OK")
	}
}

// A cut-over ends with its caller, also through a standby. Its check continues, follows a new rate,
// and serves the next cut-over.
func TestInterruptedCutOver(t *testing.T) { bubble.Test(t, testInterruptedCutOver) }
func testInterruptedCutOver(t *testing.T) {
	p := startReshard(t, 0, 0)
	p.copy()
	p.fillSlowly()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	req := protocol.ControlRequest{Do: protocol.DoCutOver}
	if _, err := protocol.Control.Run(ctx, p.new[0].standby().api(), req, ignore); err == nil {
		t.Fatal("the cut-over has not waited for the check")
	}
	time.Sleep(time.Second)
	s := p.mustControl(protocol.ControlRequest{Do: protocol.DoStatus})
	if s.CutOverRuns || s.Check.State != protocol.CheckRunning {
		t.Fatalf("a cut-over runs: %t; the check is %+v", s.CutOverRuns, s.Check)
	}
	began := time.Now()
	p.mustControl(protocol.ControlRequest{Do: protocol.DoStart, Rate: new(int64(0))})
	until(t, func() error { // DoCheck would begin another round if this one has just ended
		s = p.mustControl(protocol.ControlRequest{Do: protocol.DoStatus})
		if s.Check.State != protocol.CheckPassed {
			return fmt.Errorf("the check is %+v", s.Check)
		}
		return nil
	})
	if s.Attempt != 0 || s.Check.ID.Round != 1 || time.Since(began) > 30*time.Second {
		t.Fatalf("attempt %d and check %+v after %v", s.Attempt, s.Check, time.Since(began))
	}
	req.Checked = s.Check.ID
	_, err := protocol.Control.Run(t.Context(), p.new[0].active().api(), req, func(e admin.Event) {
		t.Errorf("the cut-over does not use the check: %s", e.Message)
	})
	requireNoError(t, err)
}

func TestRestartAlarmEndsWithCopy(t *testing.T) { bubble.Test(t, testRestartAlarmEndsWithCopy) }
func testRestartAlarmEndsWithCopy(t *testing.T) {
	p := startReshard(t, 0, 0)
	p.copy()
	c := p.at(p.old[0])
	for range 2 {
		c.expect("SET flushed 1", "+OK")
		c.expect("FLUSHALL", "+OK")
		p.mustControl(protocol.ControlRequest{Do: protocol.DoCheck})
	}
	p.fillSlowly()
	c.expect("SWAPDB 0 1", "+OK")
	p.new[0].awaitReshardAlarm("has started again 3 times")
	p.mustControl(protocol.ControlRequest{Do: protocol.DoStart, Rate: new(int64(0))})
	p.new[0].awaitReshardAlarm("")
}

func TestHealthRoutesFollowSeal(t *testing.T) { bubble.Test(t, testHealthRoutesFollowSeal) }
func testHealthRoutesFollowSeal(t *testing.T) {
	p := startReshard(t, 0, 0)
	expect := func(c *cluster, want int) {
		t.Helper()
		for path, n := range map[string]*testNode{"/active": c.active(), "/standby": c.standby()} {
			handler := n.MonitoringHandler()
			until(t, func() error {
				reply := httptest.NewRecorder()
				handler.ServeHTTP(reply, httptest.NewRequest(http.MethodGet, path, nil))
				if reply.Code != want {
					return fmt.Errorf("%s of %s is %d", path, n.o.Name, reply.Code)
				}
				return nil
			})
		}
	}
	p.copy()
	expect(p.old[0], http.StatusOK)
	expect(p.new[0], http.StatusServiceUnavailable)
	p.cutOver()
	expect(p.old[0], http.StatusServiceUnavailable)
	expect(p.new[0], http.StatusOK)
}

func TestStatusNamesDifferences(t *testing.T) { bubble.Test(t, testStatusNamesDifferences) }
func testStatusNamesDifferences(t *testing.T) {
	p := startReshard(t, 0, 0)
	p.at(p.old[0]).expect("CONFIG SET timeout 500", "+OK")
	p.new[0].active().SetPasswords("other", "")
	s := p.mustControl(protocol.ControlRequest{Do: protocol.DoPlan})
	got := fmt.Sprint(s.Differences)
	if len(s.Differences) != 2 || !strings.Contains(got, "user default") || !strings.Contains(got, "timeout is 500") {
		t.Errorf("the differences are %s", got)
	}
	if s.Sources[0].Service.Users != nil {
		t.Error("the status has fingerprints of passwords")
	}
}

// R25: a subscriber of the old cluster gets the messages of the new one, or is disconnected.
func TestSubscriberOfOldCluster(t *testing.T) { bubble.Test(t, testSubscriberOfOldCluster) }
func testSubscriberOfOldCluster(t *testing.T) {
	p := startReshard(t, 1, 1)
	p.copy()
	p.cutOver()
	publisher := p.at(p.new[0])
	subscribe := func() *userClient {
		t.Helper()
		until(t, func() error {
			if p.old[0].active().reshard.Gate().Relay == "" {
				return errors.New("no messages are relayed")
			}
			return nil
		})
		synctest.Wait()
		c := p.at(p.old[0])
		c.expect("SUBSCRIBE news", "subscribe")
		publisher.expect("PUBLISH news m", ":0")
		c.expectNext("message news m")
		return c
	}
	c := subscribe()
	p.at(p.old[0]).expect("PSUBSCRIBE __keyevent@0__:*", "-MOVED")
	p.separateClusters()
	c.expectNext(closed)
	p.at(p.old[0]).expect("SUBSCRIBE news", "-MOVED")
	p.lan.heal()

	c = subscribe()
	p.new[0].active().SetPasswords("revoked", "")
	publisher.expect("PUBLISH news secret", ":0")
	c.expectNext(closed)
	if s := p.mustControl(protocol.ControlRequest{Do: protocol.DoStatus}); s.RelayFailures == nil {
		t.Error("the status does not show that the relay has stopped")
	}
	p.new[0].active().SetPasswords("", "")

	c = subscribe()
	_, err := p.control(protocol.ControlRequest{Do: protocol.DoRetire})
	requireRefusal(t, err, "add --force")
	p.at(p.new[0]).expect("PUBLISH news later", ":0")
	c.expectNext("message news later")
	p.mustControl(protocol.ControlRequest{Do: protocol.DoRetire, Force: true})
	c.expectNext(closed)
}

// A client that ignores redirections prevents a retire until it is stopped.
func TestRetireWaitsForSubscriber(t *testing.T) { bubble.Test(t, testRetireWaitsForSubscriber) }
func testRetireWaitsForSubscriber(t *testing.T) {
	p := startReshard(t, 1, 1)
	p.copy()
	p.cutOver()
	retire := protocol.ControlRequest{Do: protocol.DoRetire}
	subscribe := func() { p.at(p.old[0]).expect("SUBSCRIBE __keyevent@0__:del", "-MOVED") }
	subscribe()
	result := make(chan error, 1)
	go func() {
		_, err := p.control(retire)
		result <- err
	}()
	for tick := time.Tick(time.Second); len(result) == 0; <-tick {
		subscribe()
	}
	requireRefusal(t, <-result, "restart them")
	p.mustControl(retire)
}

func TestReshardCredentialsAlarm(t *testing.T) { bubble.Test(t, testReshardCredentialsAlarm) }
func testReshardCredentialsAlarm(t *testing.T) {
	dir := t.TempDir()
	p := startReshard(t, 0, 0)
	p.plan.From.Credentials = dir
	p.copy()
	p.cutOver()
	expect := func(want string) {
		t.Helper()
		time.Sleep(time.Second) // of the bubble's clock, for the standby
		for _, n := range []*testNode{p.new[0].active(), p.new[0].standby()} {
			requireNoError(t, n.ReloadCertificates())
			got := n.alarm(alarmCertificate)
			if !strings.Contains(got, want) || (want == "" && got != "") {
				t.Fatalf("the alarm of %s is %q, want %q", n.o.Name, got, want)
			}
		}
	}
	_, err := certs.InitCA(certs.Request{Dir: dir, Cluster: "old"})
	requireNoError(t, err)
	_, err = certs.Issue(certs.Request{Dir: dir, Node: "client", Lifetime: 24 * time.Hour})
	requireNoError(t, err)
	expect("client.crt expires at")
	_, err = certs.Renew(certs.Request{Dir: dir, Node: "client"})
	requireNoError(t, err)
	expect("")
	requireNoError(t, os.Remove(filepath.Join(dir, "client.key")))
	expect("client.key")
	p.mustControl(protocol.ControlRequest{Do: protocol.DoRetire, Force: true})
	expect("")
}
