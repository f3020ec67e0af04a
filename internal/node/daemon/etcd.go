package daemon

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

// openEtcdStore opens the etcd token store. etcd need not be reachable yet.
func openEtcdStore(c *config.Config, o *node.Options, logger *slog.Logger) error {
	e := &c.Token.Etcd
	secured, err := etcdTLS(e)
	if err != nil {
		return fmt.Errorf("token store etcd: %w", err)
	}
	grpcLoggerOnce.Do(func() { grpclog.SetLoggerV2(grpcLog{logger}) })
	store, err := etcdstore.Open(etcdstore.Options{
		Endpoints: e.Endpoints,
		Key:       fmt.Sprintf("%s/%s/%s/token", e.Prefix, c.Cluster, c.Group),
		Username:  e.User,
		Password:  e.Password,
		TLS:       secured,
		Logger:    logger,
	})
	if err != nil {
		return fmt.Errorf("token store etcd: %w", err)
	}
	o.Token, o.CloseToken = store, store.Close
	return nil
}

// etcdTLS returns the TLS configuration for https endpoints.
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
		// The certificate may be renewed while the node runs.
		t.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			pair, err := tls.LoadX509KeyPair(e.Cert, e.Key)
			return &pair, err
		}
	}
	return t, nil
}

// grpcLog redirects the log of gRPC, which the etcd client uses, from standard error to repld's
// logger.
type grpcLog struct{ to *slog.Logger }

func (l grpcLog) debug(text string) { l.to.Debug("grpc", "text", strings.TrimSpace(text)) }
func (l grpcLog) warn(text string)  { l.to.Warn("grpc", "text", strings.TrimSpace(text)) }

// These methods implement grpclog.LoggerV2. Warnings are logged at debug level, because they only
// report automatic reconnects.

func (l grpcLog) Info(a ...any)                  { l.debug(fmt.Sprint(a...)) }
func (l grpcLog) Infoln(a ...any)                { l.debug(fmt.Sprintln(a...)) }
func (l grpcLog) Infof(format string, a ...any)  { l.debug(fmt.Sprintf(format, a...)) }
func (l grpcLog) Warning(a ...any)               { l.debug(fmt.Sprint(a...)) }
func (l grpcLog) Warningln(a ...any)             { l.debug(fmt.Sprintln(a...)) }
func (l grpcLog) Warningf(f string, a ...any)    { l.debug(fmt.Sprintf(f, a...)) }
func (l grpcLog) Error(a ...any)                 { l.warn(fmt.Sprint(a...)) }
func (l grpcLog) Errorln(a ...any)               { l.warn(fmt.Sprintln(a...)) }
func (l grpcLog) Errorf(format string, a ...any) { l.warn(fmt.Sprintf(format, a...)) }
func (l grpcLog) Fatal(a ...any)                 { l.warn(fmt.Sprint(a...)) } // gRPC then exits
func (l grpcLog) Fatalln(a ...any)               { l.warn(fmt.Sprintln(a...)) }
func (l grpcLog) Fatalf(format string, a ...any) { l.warn(fmt.Sprintf(format, a...)) }
func (l grpcLog) V(int) bool                     { return false }

// grpcLoggerOnce guards gRPC's global logger, which must be set before its first use.
var grpcLoggerOnce sync.Once
