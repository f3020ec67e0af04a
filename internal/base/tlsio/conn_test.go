package tlsio

import (
	"bytes"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
)

// recorder keeps what is written to it after the handshake, in place of sending it.
type recorder struct {
	net.Conn
	written *bytes.Buffer
}

func (r *recorder) Write(b []byte) (int, error) {
	if r.written != nil {
		return r.written.Write(b)
	}
	return r.Conn.Write(b)
}

// pair returns both ends of a connection, and a buffer that gets the records of the client.
func pair(t *testing.T, version uint16) (client *tls.Conn, records *bytes.Buffer, server *Conn) {
	t.Helper()
	public, key, _ := ed25519.GenerateKey(nil)
	der, err := x509.CreateCertificate(rand.NewChaCha8([32]byte{}), &x509.Certificate{}, &x509.Certificate{}, public, key)
	if err != nil {
		t.Fatal(err)
	}
	near, far := net.Pipe()
	t.Cleanup(func() { _ = near.Close() })
	socket := &recorder{Conn: far}
	client = tls.Client(socket, &tls.Config{InsecureSkipVerify: true, MinVersion: version, MaxVersion: version})
	done := make(chan error)
	go func() { done <- client.Handshake() }()
	config := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, SessionTicketsDisabled: true}
	if server, err = Accept(t.Context(), near, config); err != nil || <-done != nil {
		t.Fatalf("the handshake failed: %v", err)
	}
	socket.written = new(bytes.Buffer)
	return client, socket.written, server
}

// plainBuffer offers little space at a time.
type plainBuffer []byte

func (b *plainBuffer) Space() []byte {
	*b = slices.Grow(*b, 700)
	return (*b)[len(*b) : len(*b)+700]
}

func (b *plainBuffer) Advance(n int) { *b = (*b)[:len(*b)+n] }

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

var versions = []uint16{tls.VersionTLS12, tls.VersionTLS13}

// The records may be split anywhere, and the reads may be of either kind.
func TestDecryptAndReadInTurn(t *testing.T) {
	for _, version := range versions {
		client, records, server := pair(t, version)
		sent, random := randomBytes(200<<10), rand.New(rand.NewPCG(1, uint64(version)))
		_, _ = client.Write(sent[:100])
		go func(b []byte) { _, _ = client.NetConn().(*recorder).Conn.Write(b) }(slices.Clone(records.Next(records.Len())))
		got := make(plainBuffer, 10)
		if _, err := io.ReadFull(server, got); err != nil {
			t.Fatal(err)
		}
		if n, err := server.Decrypt(nil, &got); n != 90 || err != nil {
			t.Fatalf("the rest of a record that was read: %d bytes, %v", n, err)
		}
		_, _ = client.Write(sent[100:])
		_ = client.CloseWrite()
		var err error
		for err == nil && records.Len() > 0 {
			_, err = server.Decrypt(records.Next(random.IntN(1<<random.IntN(15))), &got)
		}
		if _, again := server.Decrypt(nil, &got); err != io.EOF || again != io.EOF || !bytes.Equal(got, sent) {
			t.Errorf("got %d of %d bytes, then %v and %v", len(got), len(sent), err, again)
		}
	}
}

func TestDamagedRecord(t *testing.T) {
	client, records, server := pair(t, tls.VersionTLS13)
	_, _ = client.Write([]byte("request"))
	records.Bytes()[10] ^= 1
	if n, err := server.Decrypt(records.Bytes(), new(plainBuffer)); n != 0 || err == nil || err == io.EOF {
		t.Errorf("got %d bytes and %v", n, err)
	}
}

// Write continues where a short write of the event loop has stopped.
func TestWriteAfterEncrypt(t *testing.T) {
	for _, version := range versions {
		client, _, server := pair(t, version)
		sent, received := randomBytes(5*maxEncrypt), make(chan []byte)
		go func() {
			b, _ := io.ReadAll(client)
			received <- b
		}()
		done := 0
		for range 30 {
			records, err := server.Encrypt(sent[done:])
			if err != nil {
				t.Fatal(err)
			}
			n, _ := server.NetConn().Write(records[:min(len(records), 4000)])
			done += server.Sent(n)
		}
		n, err := server.Write(sent[done:])
		_ = server.Close()
		if got := <-received; done != 2*maxEncrypt || done+n != len(sent) || err != nil || !bytes.Equal(got, sent) {
			t.Errorf("wrote %d and %d bytes, with %v, and %d arrived", done, n, err, len(got))
		}
	}
}
