package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"repld/internal/kv"
	"repld/internal/redis/psyncclient"
)

// controlSetting names the control connection as "RUN_ID CLIENT_ID". It outlives the operation,
// because a cut-over still sends commands after its last record.
const controlSetting = "import-connection"

// controlConn is the only connection that may pause a Redis or change its role.
//
// Redis knows no epochs, so it would obey a deposed active, or a command that the network delayed.
// Therefore the connection's id is committed before it is used, and the next user has Redis close
// it first (R24).
type controlConn struct {
	*psyncclient.Conn
	name string
}

var errControlLost = errors.New("another connection has taken over the operation: repeat the command")

// takeControl makes c the control connection. After it returns, Redis executes no command of an
// earlier one.
func (tm *activeTerm) takeControl(ctx context.Context, c *psyncclient.Conn) (controlConn, error) {
	var previous controlConn
	if err := tm.commitRecord(ctx, func(t *kv.Txn) (err error) {
		previous.name, _, err = t.Setting(controlSetting)
		return err
	}); err != nil {
		return controlConn{}, err
	}
	name, err := killPreviousClient(c, previous.name)
	if errors.As(err, new(psyncclient.Error)) {
		err = fmt.Errorf("%w. The Redis user needs ACL SETUSER NAME +info +client|id +client|kill", err)
	}
	if err != nil {
		return controlConn{}, err
	}
	register := func(t *kv.Txn) error { return t.StoreSetting(controlSetting, name) }
	return controlConn{Conn: c, name: name}, tm.commitRecord(ctx, previous.requireCurrent(register))
}

// killPreviousClient has Redis close the connection named previous, and returns the name of c.
func killPreviousClient(c *psyncclient.Conn, previous string) (name string, err error) {
	server, err := c.Info("server")
	if err != nil {
		return "", err
	}
	own, err := c.Do("CLIENT", "ID")
	if err != nil {
		return "", err
	}
	run, id, found := strings.Cut(previous, " ")
	if !found || run != server["run_id"] {
		// Client ids are valid for one run of Redis. CLIENT KILL skips its caller, so this only
		// checks that a successor will be allowed to use the command.
		id = own
	}
	_, err = c.Do("CLIENT", "KILL", "ID", id)
	return server["run_id"] + " " + own, err
}

// requireCurrent makes a record fail unless c is still the control connection.
func (c controlConn) requireCurrent(fn func(*kv.Txn) error) func(*kv.Txn) error {
	return func(t *kv.Txn) error {
		if now, _, err := t.Setting(controlSetting); err != nil || now != c.name {
			return cmp.Or(err, errControlLost)
		}
		return fn(t)
	}
}
