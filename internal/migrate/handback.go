package migrate

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/psyncclient"
	"repld/internal/redis/resp"
)

// checkCanReplicate returns an error if Redis is too old to replicate from this cluster, or lacks a
// module. It would drop its keys and then reject the RDB file. The check is skipped if the address
// to is empty.
func (i *Importer) checkCanReplicate(c *psyncclient.Conn, to string) error {
	if to == "" {
		return nil
	}
	r, err := c.Info("server")
	major, _, _ := strings.Cut(r["redis_version"], ".")
	if n, _ := strconv.Atoi(major); err == nil && n < 7 {
		err = fmt.Errorf("it runs Redis %s, but only 7.0 and later can replicate from this cluster; omit --way-back and --sentinel", r["redis_version"])
	}
	if err != nil {
		return err
	}
	return i.checkHasModules(c)
}

// CheckReplicasAllowed returns an error if no Redis may start replicating from this cluster. After
// a hand-back, Redis would replace its newer writes with this outdated state.
func (i *Importer) CheckReplicasAllowed() error {
	if m, ok := i.committedMark(); ok && m.Back != nil {
		return resp.Errorf("NOMASTERLINK", "This cluster has handed its writes back to %s, and its state is out of date", m.Back)
	}
	return nil
}

// makeReplica makes Redis a replica of this cluster and waits until the synchronization has
// started.
func makeReplica(ctx context.Context, c *psyncclient.Conn, to string) error {
	host, port, err := net.SplitHostPort(to)
	if err != nil {
		return err
	}
	if _, err := c.Do("REPLICAOF", host, port); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	poll := time.NewTicker(20 * time.Millisecond)
	defer poll.Stop()
	for {
		if r, err := c.Info("replication"); err != nil || r["master_link_status"] == "up" || r["master_sync_in_progress"] == "1" {
			return err
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return fmt.Errorf("it cannot connect to %s and keeps retrying. Check its log, and its masterauth and tls-replication "+
				"settings (docs/operating/move-from-redis.md, Prepare the way back)", to)
		}
	}
}

// handBackCommand returns the command for a hand-back to s, with the login of its import.
func handBackCommand(s psyncclient.Source) string {
	if s.User != "" {
		s.Addr = url.User(s.User).String() + "@" + s.Addr
	}
	command := fmt.Sprintf("replctl import %s --hand-back", s)
	if s.PasswordFile != "" {
		command += fmt.Sprintf(" --password-file %q", s.PasswordFile)
	}
	if s.CA != "" {
		command += fmt.Sprintf(" --ca %q", s.CA)
	}
	return command
}

// HandBack moves client writes to a Redis that replicates from this node. The steps are:
//
//  1. Take the control connection.
//  2. Refuse client writes here, and commit a pending mark.
//  3. Wait until Redis has all earlier writes.
//  4. Promote Redis.
//  5. Confirm the mark.
//
// A definite failure is rolled back. After any other error this cluster keeps refusing writes and
// the call can be repeated, so the two sides never both accept writes.
func (i *Importer) HandBack(ctx context.Context, to psyncclient.Source, report func(string)) error {
	if !i.cutOverMu.TryLock() {
		return ErrBusy
	}
	defer i.cutOverMu.Unlock()
	tm, ctx, leave := i.enterTerm(ctx)
	defer leave()
	if !i.lockWithTimeout(ctx) {
		return ErrBusy
	}
	defer i.wake() // opens to clients again if no mark was committed
	defer i.busy.Unlock()
	was, begun, err := tm.latestMark(ctx)
	if err != nil {
		return err
	}
	if begun && (was.Back == nil || was.Back.Addr != to.Addr) {
		return ErrBusy
	}
	return psyncclient.WithConn(ctx, to, func(conn *psyncclient.Conn) error {
		c, err := tm.takeControl(ctx, conn)
		if err != nil {
			return err
		}
		r, err := c.Info("replication")
		if err != nil {
			return err
		}
		if begun && r["role"] == "master" && r["master_replid2"] == was.ID {
			persistRole(conn, to, report)
			return tm.confirmHandBack(ctx, was)
		}
		m := i.withNewOperationID(migrationMark{Back: &to, Merge: true, ReplOffset: psyncclient.ReplOffset{ID: r["master_replid"]}})
		if err := i.awaitRedisCaughtUp(ctx, m); err != nil && begun {
			return fmt.Errorf("%w. If Redis does not accept writes, make this cluster writable again with replctl import --abort --force, and start over", err)
		} else if err != nil {
			return fmt.Errorf("%w. Nothing was changed: Redis must be a caught-up replica of the active (run REPLICAOF on Redis, then check INFO replication here)", err)
		}
		tm.restrictClients(true, m)
		if err := tm.commitRecord(ctx, c.requireCurrent(func(t *kv.Txn) error { return i.beginOperation(t, m) })); errors.Is(err, ErrResharding) {
			return err
		} else if err != nil {
			return fmt.Errorf("%w: repeat the command", err)
		}
		stillReplica, err := i.promoteRedis(ctx, c, m, report)
		if err == nil {
			persistRole(conn, to, report)
			return tm.confirmHandBack(ctx, m)
		}
		if stillReplica && !begun && tm.undoImport(context.WithoutCancel(ctx), m) == nil {
			return fmt.Errorf("%w. This cluster still accepts writes", err)
		}
		return fmt.Errorf("%w. This cluster refuses writes: repeat the command", err)
	})
}

// confirmHandBack records that the Redis has become a master.
func (tm *activeTerm) confirmHandBack(ctx context.Context, m migrationMark) error {
	m.Confirmed = true
	if err := tm.updateMark(ctx, m); err != nil {
		return fmt.Errorf("%s takes writes, but that is not recorded here (%w): repeat the command", m.Back, err)
	}
	tm.o.Alarm(m.handBackAlarm())
	return nil
}

// cancelHandBack returns nil if a pending hand-back has not promoted the Redis and no longer can.
func (tm *activeTerm) cancelHandBack(ctx context.Context, m migrationMark) error {
	var r map[string]string
	if err := psyncclient.WithConn(ctx, *m.Back, func(conn *psyncclient.Conn) (err error) {
		if _, err = tm.takeControl(ctx, conn); err == nil {
			r, err = conn.Info("replication")
		}
		return err
	}); err != nil {
		return fmt.Errorf("it is unknown whether %s takes writes: %w", m.Back, err)
	}
	if r["role"] != "slave" {
		return fmt.Errorf("%s already takes writes. To finish: replctl import %[1]s --hand-back", m.Back)
	}
	if r["master_replid"] != m.ID {
		return fmt.Errorf("%s has a new replication id, so it may have taken writes meanwhile", m.Back)
	}
	return nil
}

// handBackProblem describes a pending hand-back for the operator; "" if it is complete.
func (m migrationMark) handBackProblem() string {
	if !m.isUnconfirmedHandBack() {
		return ""
	}
	return fmt.Sprintf("the hand-back to %s is not confirmed, and this cluster refuses writes: "+
		"run replctl import %[1]s --hand-back, or replctl import --abort", m.Back)
}

// handBackAlarm says why this cluster refuses writes.
func (m migrationMark) handBackAlarm() string {
	if !m.Confirmed {
		return m.handBackProblem()
	}
	return fmt.Sprintf("writes were handed back to %s, so this cluster refuses them. "+
		"To reopen it: replctl import --abort --force", m.Back)
}

// promoteRedis makes Redis a master once it has all writes. After an error, stillReplica reports
// whether Redis is known not to accept writes.
func (i *Importer) promoteRedis(ctx context.Context, c controlConn, m migrationMark, report func(string)) (stillReplica bool, err error) {
	if err := i.awaitRedisCaughtUp(ctx, m); err != nil {
		return true, err
	}
	err = errors.Join(i.checkHasModules(c.Conn), checkReadOnly(c.Conn), checkNoReplicaErrors(c.Conn), i.compareKeyCounts(c.Conn))
	if err != nil {
		return true, fmt.Errorf("%s: %w", m.Back, err)
	}
	report(fmt.Sprintf("this cluster now refuses writes, and %s has caught up", m.Back))
	_, err = c.Do("REPLICAOF", "NO", "ONE")
	return errors.As(err, new(psyncclient.Error)), err
}

// checkNoReplicaErrors returns an error if a replica has rejected replicated commands. Redis
// acknowledges such commands anyway.
func checkNoReplicaErrors(c *psyncclient.Conn) error {
	r, err := c.Info("stats")
	if n := r["unexpected_error_replies"]; err == nil && n != "0" {
		err = fmt.Errorf("it has rejected %s replicated commands; see its log (hash field TTLs need Redis 7.4). To continue without them, run CONFIG RESETSTAT on Redis", n)
	}
	return err
}

func (i *Importer) awaitRedisCaughtUp(ctx context.Context, m migrationMark) error {
	ctx, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	if err := i.o.Drain(ctx, m.ID); err != nil {
		return fmt.Errorf("%s: %w", m.Back, err)
	}
	return nil
}
