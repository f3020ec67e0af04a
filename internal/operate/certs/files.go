package certs

import (
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/base/secret"
	"repld/internal/base/textfile"
)

// maxFileBytes is the size limit of a certificate or key file.
const maxFileBytes = 1 << 20

const (
	pemCert = "CERTIFICATE"
	pemKey  = "PRIVATE KEY"
)

func certPEM(ders ...[]byte) (text []byte) {
	for _, der := range ders {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: pemCert, Bytes: der})...)
	}
	return text
}

func makeDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create certificate directory: %w", err)
	}
	return nil
}

// writeKeyAndCert writes key and certificate, both new. If the certificate cannot be written the
// key is removed again, so that the call can be repeated.
func writeKeyAndCert(keyPath string, key crypto.Signer, certPath string, ders ...[]byte) error {
	if _, err := os.Lstat(certPath); err == nil {
		return fmt.Errorf("%s: %w, and is not replaced", certPath, fs.ErrExist)
	}
	b, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return fmt.Errorf("encode key: %w", err)
	}
	if err := createFile(keyPath, pem.EncodeToMemory(&pem.Block{Type: pemKey, Bytes: b})); err != nil {
		return err
	}
	if err := createFile(certPath, certPEM(ders...)); err != nil {
		return errors.Join(err, os.Remove(keyPath))
	}
	return durable.SyncDir(vfs.Default, filepath.Dir(certPath))
}

// createFile writes a new file, 0600, and syncs it.
func createFile(path string, content []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s: %w, and is not replaced", path, fs.ErrExist)
	}
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", path, err), os.Remove(path))
	}
	return nil
}

// replaceFile atomically replaces the contents of path.
func replaceFile(path string, content []byte) error {
	tmp := path + ".new"
	if err := os.Remove(tmp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		// Left over by a crash.
		return err
	}
	if err := createFile(tmp, content); err != nil {
		return err
	}
	if err := os.Rename(tmp, path); err != nil {
		return errors.Join(err, os.Remove(tmp))
	}
	return durable.SyncDir(vfs.Default, filepath.Dir(path))
}

func readFile(path string) ([]byte, fs.FileInfo, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, nil, fmt.Errorf("%s is not a regular file (type %v)", path, info.Mode().Type())
	}
	b, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if err == nil && len(b) > maxFileBytes {
		err = fmt.Errorf("%s has more than %d bytes", path, maxFileBytes)
	}
	return textfile.ToUTF8(b), info, err
}

// ReadCerts reads all certificates of a PEM file; there is at least one.
func ReadCerts(path string) ([]*x509.Certificate, error) {
	rest, _, err := readFile(path)
	if err != nil {
		return nil, fmt.Errorf("read certificates: %w", err)
	}
	var all []*x509.Certificate
	for {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		if block == nil {
			break
		}
		if block.Type != pemCert {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		all = append(all, c)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s holds no certificate", path)
	}
	return all, nil
}

// readKey reads a private key from a private file.
func readKey(path string) (crypto.Signer, error) {
	b, info, err := readFile(path)
	if err != nil {
		return nil, fmt.Errorf("read key: %w", err)
	}
	if err := secret.CheckFilePrivate(path, info); err != nil {
		return nil, fmt.Errorf("key %w", err)
	}
	for {
		var block *pem.Block
		if block, b = pem.Decode(b); block == nil {
			return nil, fmt.Errorf("%s holds no private key", path)
		}
		var key any
		switch block.Type {
		case pemKey:
			key, err = x509.ParsePKCS8PrivateKey(block.Bytes)
		case "EC PRIVATE KEY":
			key, err = x509.ParseECPrivateKey(block.Bytes)
		default:
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if s, ok := key.(crypto.Signer); ok {
			return s, nil
		}
		return nil, fmt.Errorf("%s: key of type %T cannot sign", path, key)
	}
}
