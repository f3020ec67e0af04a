//go:build integration

package raftstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// networkTransportStreams connects a raft.NetworkTransport to a streamLayer.
type networkTransportStreams struct {
	net.Listener
	ours *streamLayer
}

func (s networkTransportStreams) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	a, b := net.Pipe()
	go func() {
		for w := newRPCStream(b); s.ours.serveRequest(w) == nil; {
		}
	}()
	return a, nil
}

func (s networkTransportStreams) Accept() (net.Conn, error) {
	c, err := s.Listener.Accept()
	if err == nil {
		_, err = c.Read(make([]byte, 1)) // the length of the address ""
	}
	return c, err
}

// Every kind of request works in both directions between this transport and raft.NetworkTransport,
// whose wire format it keeps.
func TestTransportHasTheFormatOfRaft(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ours := &transport{timeout: time.Minute, leads: func(raft.ServerAddress, uint64) bool { return false }, streamLayer: newStreamLayer("", func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", l.Addr().String()) })}
	defer ours.Close()
	theirs := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: networkTransportStreams{l, ours.streamLayer}, MsgpackUseNewTimeFormat: true, Logger: newLogger(slog.New(slog.DiscardHandler))})
	defer theirs.Close()
	for from, to := range map[raft.Transport]raft.Transport{ours: theirs, theirs: ours} {
		entries := []*raft.Log{{Index: 3, Data: []byte("token"), AppendedAt: time.Unix(1e9, 7).UTC()}}
		checkRoundTrip(t, from.AppendEntries, to, raft.AppendEntriesRequest{Term: 2, Entries: entries}, raft.AppendEntriesResponse{Success: true})
		checkRoundTrip(t, from.RequestVote, to, raft.RequestVoteRequest{Term: 3}, raft.RequestVoteResponse{Granted: true})
		checkRoundTrip(t, from.(raft.WithPreVote).RequestPreVote, to, raft.RequestPreVoteRequest{Term: 4}, raft.RequestPreVoteResponse{Term: 5})
		checkRoundTrip(t, from.TimeoutNow, to, raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ID: []byte("a")}}, raft.TimeoutNowResponse{})
		checkRoundTrip(t, func(id raft.ServerID, at raft.ServerAddress, q *raft.InstallSnapshotRequest, a *raft.InstallSnapshotResponse) error {
			return from.InstallSnapshot(id, at, q, a, strings.NewReader("state"))
		}, to, raft.InstallSnapshotRequest{Size: 5}, raft.InstallSnapshotResponse{Success: true})
	}
}

func checkRoundTrip[Q, A any](t *testing.T, ask func(raft.ServerID, raft.ServerAddress, *Q, *A) error, to raft.Transport, q Q, want A) {
	for _, refusal := range []error{nil, errors.New("no")} {
		go func() {
			rpc, data := <-to.Consumer(), []byte("state")
			if rpc.Reader != nil {
				data, _ = io.ReadAll(rpc.Reader)
			}
			if !reflect.DeepEqual(rpc.Command, &q) || string(data) != "state" {
				t.Errorf("%+v came as %+v, %q", q, rpc.Command, data)
			}
			rpc.Respond(&want, refusal)
		}()
		var got A
		if err := ask("", "", &q, &got); fmt.Sprint(err) != fmt.Sprint(refusal) || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v, %v came as %+v, %v", want, refusal, got, err)
		}
	}
}
