package agent

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/base/discovery"
	"repld/internal/base/sleep"
	"repld/internal/base/userfolder"
	"repld/test/support/respclient"
)

// Only what an operator must resolve is a rejection, and each names its remedy.
func TestRefusedHandshake(t *testing.T) {
	for _, x := range []struct {
		replies, want string
		rejection     bool
	}{
		{"-WRONGPASS invalid username-password pair", "correct connection.env", true},
		{"+OK;-ERR unknown command 'REPLD.LINKS', with args beginning with:", "upgrade it to release 0.9.0", true},
		{"+OK;-NOPERM this user has no permissions to run the 'repld.links' command", "add +repld.links", true},
		{"+OK;-NOPROTO an agent cannot serve a cluster with shards: use a Redis Cluster client", "use a Redis Cluster", true},
		{"+OK;-LOADING Redis is loading the dataset in memory", "LOADING", false},
		{"-ERR max number of clients reached", "max number", false},
		{"+OK;:7", "unexpected reply", false},
	} {
		var got []string
		served := make(chan struct{})
		o := Options{Release: "0.9.0", Dial: func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			go func() {
				defer close(served)
				r := bufio.NewReader(far)
				for reply := range strings.SplitSeq(x.replies, ";") {
					command, _ := respclient.Read(r)
					got = append(got, command.String())
					_, _ = io.WriteString(far, reply+"\r\n")
				}
			}()
			return near, nil
		}}
		_, err := openStream(t.Context(), o, "a:6379", userfolder.Folder{User: "app", Password: "pw"}, nil)
		if err == nil || !strings.Contains(err.Error(), x.want) || isRejection(err) != x.rejection {
			t.Errorf("%s: got %v", x.replies, err)
		}
		<-served
		if sent := strings.Join(got, ""); !strings.HasPrefix(`["AUTH" "app" "pw"]["REPLD.LINKS" "2" "0.9.0"]`, sent) {
			t.Errorf("the agent has sent %s", sent)
		}
	}
}

// A node's ports for peers, Sentinel clients and HTTP.
func TestWrongPortIsNamed(t *testing.T) {
	for _, err := range []error{
		&net.OpError{Op: "remote error", Err: tls.AlertError(42)},
		errorReply("ERR unknown command 'REPLD.LINKS'"),
		tls.RecordHeaderError{Msg: "first record does not look like a TLS handshake"},
	} {
		if got := explain(err, "app"); !strings.Contains(got.Error(), "REDIS_NODES has the port") {
			t.Errorf("%v: got %v", err, got)
		}
	}
}

// A resolver needs 5 s to pass a silent name server, and a busy node some time for each reply.
func TestSlowStepsReachTheLastReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dialer := discovery.RacingDialer{
			Lookup: func(ctx context.Context, _ string) ([]string, error) {
				return []string{"192.0.2.1"}, sleep.For(ctx, 5*time.Second)
			},
			Dial: func(context.Context, string, string) (net.Conn, error) {
				near, far := net.Pipe()
				go func() {
					r := bufio.NewReader(far)
					for _, reply := range []string{"+OK", "-LOADING"} {
						_, _ = respclient.Read(r)
						time.Sleep(4 * time.Second)
						_, _ = io.WriteString(far, reply+"\r\n")
					}
				}()
				return near, nil
			},
		}
		o := Options{Dial: dialer.DialContext}
		_, err := openStream(t.Context(), o, "a:6379", userfolder.Folder{Password: "pw"}, nil)
		if !errors.Is(err, errorReply("LOADING")) {
			t.Errorf("got %v", err)
		}
	})
}
