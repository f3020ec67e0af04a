package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"

	"google.golang.org/grpc/grpclog"

	"repld/failover/etcdstore"
	"repld/internal/node"
	"repld/internal/operate/config"
)

// etcdStore opens the token in etcd, which need not answer yet.
func etcdStore(c *config.Config, o *node.Options, logger *slog.Logger) error {
	e := &c.Token.Etcd
	secured, err := etcdTLS(e)
	if err != nil {
		return fmt.Errorf("token store etcd: %w", err)
	}
	grpcLogged.Do(func() { grpclog.SetLoggerV2(grpcLog{logger}) })
	store, err := etcdstore.Open(etcdstore.Options{
		Endpoints: e.Endpoints, Key: fmt.Sprintf("%s/%s/%s/token", e.Prefix, c.Cluster, c.Group), Username: e.User, Password: e.Password, TLS: secured, Logger: logger,
	})
	if err != nil {
		return fmt.Errorf("token store etcd: %w", err)
	}
	o.Token, o.CloseToken = store, store.Close
	return nil
}

// etcdTLS is how to talk to https endpoints.
func etcdTLS(e *config.Etcd) (*tls.Config, error) {
	t := &tls.Config{MinVersion: tls.VersionTLS12}
	if e.CA != "" {
		pem, err := os.ReadFile(e.CA)
		if err != nil {
			return nil, err
		}
		if t.RootCAs = x509.NewCertPool(); !t.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s holds no certificate", e.CA)
		}
	}
	if e.Cert != "" {
		if _, err := tls.LoadX509KeyPair(e.Cert, e.Key); err != nil {
			return nil, err
		}
		t.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { // it is renewed while the node runs
			pair, err := tls.LoadX509KeyPair(e.Cert, e.Key)
			return &pair, err
		}
	}
	return t, nil
}

// grpcLog has gRPC, which etcd's client speaks, write to this program's log. It writes to standard error by itself.
type grpcLog struct{ to *slog.Logger }

func (l grpcLog) debug(text string) { l.to.Debug("grpc", "text", strings.TrimSpace(text)) }
func (l grpcLog) warn(text string)  { l.to.Warn("grpc", "text", strings.TrimSpace(text)) }

// The methods implement grpclog.LoggerV2. What it calls warnings are connections that it makes again by itself.

func (l grpcLog) Info(a ...any)                  { l.debug(fmt.Sprint(a...)) }
func (l grpcLog) Infoln(a ...any)                { l.debug(fmt.Sprintln(a...)) }
func (l grpcLog) Infof(format string, a ...any)  { l.debug(fmt.Sprintf(format, a...)) }
func (l grpcLog) Warning(a ...any)               { l.debug(fmt.Sprint(a...)) }
func (l grpcLog) Warningln(a ...any)             { l.debug(fmt.Sprintln(a...)) }
func (l grpcLog) Warningf(f string, a ...any)    { l.debug(fmt.Sprintf(f, a...)) }
func (l grpcLog) Error(a ...any)                 { l.warn(fmt.Sprint(a...)) }
func (l grpcLog) Errorln(a ...any)               { l.warn(fmt.Sprintln(a...)) }
func (l grpcLog) Errorf(format string, a ...any) { l.warn(fmt.Sprintf(format, a...)) }
func (l grpcLog) Fatal(a ...any)                 { l.warn(fmt.Sprint(a...)) } // gRPC ends the process then
func (l grpcLog) Fatalln(a ...any)               { l.warn(fmt.Sprintln(a...)) }
func (l grpcLog) Fatalf(format string, a ...any) { l.warn(fmt.Sprintf(format, a...)) }
func (l grpcLog) V(int) bool                     { return false }

// grpcLogged is done once a process: gRPC has one logger, which has to be set before it is used.
var grpcLogged sync.Once
