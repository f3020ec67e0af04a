package tlsio

import (
	"bytes"
	"io"
	"math/rand/v2"
	"os"
	"runtime"
	"strings"
	"testing"
)

func TestModuleUsesReviewedGo(t *testing.T) {
	module, err := os.ReadFile("../../../go.mod")
	if err != nil || !bytes.Contains(module, []byte("\ngo "+strings.TrimPrefix(reviewedGo, "go"))) {
		t.Errorf("go.mod does not name %s (%v): review crypto/tls, and update reviewedGo", reviewedGo, err)
	}
}

// R29, for both ways to read.
func TestReadRecordsTakeNoMemory(t *testing.T) {
	client, records, server := pair(t, versions[1])
	check := func(when string, err error) {
		freed := server.input.isEmpty() && server.input.records.Cap() <= keepBytes && server.input.chunk == nil
		if err != nil || freed != strings.HasPrefix(runtime.Version(), reviewedGo) {
			t.Errorf("after %s: freed is %t, %v", when, freed, err)
		}
	}
	sent := randomBytes(200 << 10)
	_, _ = client.Write(sent)
	_, err := server.Decrypt(records.Next(records.Len()), new(plainBuffer))
	check("Decrypt", err)
	_, _ = client.Write(sent)
	go func() { _, _ = records.WriteTo(client.NetConn().(*recorder).Conn) }()
	_, err = io.CopyN(io.Discard, server, int64(len(sent)))
	check("Read", err)
}

// Each connection leaves partial records in a chunk while the other one uses the pool.
func TestConnectionsKeepTheirOwnInput(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var steps []func()
	for i, version := range versions {
		client, records, server := pair(t, version)
		var sent []byte
		var got plainBuffer
		steps = append(steps, func() {
			if records.Len() == 0 {
				if !bytes.Equal(got, sent) {
					t.Fatalf("connection %d got other bytes than were sent", i)
				}
				sent, got = bytes.Repeat([]byte{byte(random.Int())}, random.IntN(40<<10)), nil
				_, _ = client.Write(sent)
			}
			if _, err := server.Decrypt(records.Next(random.IntN(17<<10)), &got); err != nil {
				t.Fatal(err)
			}
		})
	}
	for range 500 {
		steps[random.IntN(len(steps))]()
	}
}
