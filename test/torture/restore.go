package torture

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/freeport"
	"repld/test/support/proc"
	"repld/wal"
)

// restoreResult is the JSON output of replctl restore.
type restoreResult struct {
	Position wal.Position `json:"position"`
	Digest   struct {
		Hash wal.Hash `json:"hash"`
	} `json:"digest"`
	Local    string                  `json:"local"`
	Standbys []admin.PreparedStandby `json:"standbys"`
	Branch   admin.Branch            `json:"branch"`
}

// notEmpty is part of the error that replctl restore prints if the directory has data.
const notEmpty = "directory is not empty"

// storeEnv holds dummy credentials; the test object store accepts any.
var storeEnv = []string{"AWS_ACCESS_KEY_ID=torture", "AWS_SECRET_ACCESS_KEY=torture"}

// archiveStore holds the archive. It is an S3 server if the s3store binary is next to repld, and a
// directory otherwise.
type archiveStore struct {
	p    *scenarioRun
	url  string
	addr string
	proc *proc.Process
}

func newArchiveStore(p *scenarioRun) (*archiveStore, error) {
	s := &archiveStore{p: p}
	if _, err := os.Stat(siblingBinary(p.o, "s3store")); err != nil {
		s.url = "file://" + filepath.Join(p.dir, "archive")
		return s, nil
	}
	var err error
	if s.addr, err = freeport.Addr(); err != nil {
		return nil, err
	}
	s.url = fmt.Sprintf("s3://copies/repld?endpoint=%s&region=us-east-1&insecure=true", s.addr)
	p.addCleanup(func() error { s.proc.Kill(); return nil })
	return s, s.start()
}

func (s *archiveStore) start() (err error) {
	cmd := exec.Command(siblingBinary(s.p.o, "s3store"), "-listen", s.addr, "-dir", filepath.Join(s.p.dir, "s3store"))
	s.proc, err = proc.Start(cmd, filepath.Join(s.p.dir, "s3store.log"))
	return err
}

func (s *archiveStore) kind() string {
	if s.proc == nil {
		return "local directory"
	}
	return "local S3 server"
}

// restoreAll restores the destroyed cluster to an LSN, to a time and to the latest state, killing
// each restore at random times, and compares the digests. It returns the data directory for the
// next round.
func (c *restoreRun) restoreAll(next string) (string, error) {
	one, two, last := c.recoveryPoints[c.rnd.IntN(len(c.recoveryPoints))], c.recoveryPoints[c.rnd.IntN(len(c.recoveryPoints))], c.recoveryPoints[len(c.recoveryPoints)-1]
	on := c.rnd.IntN(3)
	chosen := ""
	for i, w := range []struct {
		name string
		m    recoveryPoint
		args []string
	}{
		{"lsn", one, []string{"--to-lsn", fmt.Sprint(one.at.LSN)}},
		{"time", two, []string{"--to-time", two.time.UTC().Format(time.RFC3339Nano)}},
		{"latest", last, []string{"--latest"}},
	} {
		dir := filepath.Join(c.dir, fmt.Sprintf("a-%d-%s", c.round, w.name))
		r, err := c.restore(dir, append([]string{"--from", c.store.url, "--of", c.cluster, "--as", next, "--node", "a"}, w.args...))
		if err != nil {
			return "", fmt.Errorf("recovery target %s: %w", w.name, err)
		}
		if r.Digest.Hash != w.m.digest || (w.name == "lsn" && r.Position.LSN != w.m.at.LSN) {
			return "", fmt.Errorf("recovery target %s: restored LSN %d with digest %s, expected LSN %d with digest %s", w.name, r.Position.LSN, r.Digest.Hash, w.m.at.LSN, w.m.digest)
		}
		c.restores++
		if i == on {
			chosen = dir
		} else if err := os.RemoveAll(dir); err != nil {
			return "", err
		}
	}
	return chosen, nil
}

// restore retries replctl restore until it succeeds. It kills the first two attempts, and sometimes
// the object store.
func (c *restoreRun) restore(dir string, args []string) (r restoreResult, err error) {
	for try := 0; ; try++ {
		if try > 20 || c.ctx.Err() != nil {
			return r, fmt.Errorf("the restore did not complete: %w", errors.Join(err, c.ctx.Err()))
		}
		var out, said bytes.Buffer
		var attempt *proc.Process
		cmd := exec.Command(siblingBinary(c.o, "replctl"), append([]string{"restore", dir, "-o", "json"}, args...)...)
		cmd.Env = append(os.Environ(), storeEnv...)
		cmd.Stdout, cmd.Stderr = &out, &said
		began := time.Now()
		attempt, err = proc.Start(cmd, os.DevNull)
		if err != nil {
			return r, err
		}
		if try == 1 && c.rnd.IntN(2) == 0 {
			c.pause(c.randomDuration(c.took))
			if err := c.killStore(); err != nil {
				return r, err
			}
		}
		if try < 2 && attempt.Wait(c.randomDuration(c.took+c.took/4)) != nil && attempt.Kill() {
			c.row.Kills++
			c.restoreKills++
		}
		<-attempt.Done()
		if attempt.State().Success() {
			c.took = time.Since(began)
			return r, json.Unmarshal(out.Bytes(), &r)
		}
		if strings.Contains(said.String(), notEmpty) {
			// The previous attempt was killed after it had finished.
			if err := os.RemoveAll(dir); err != nil {
				return r, err
			}
		}
		err = fmt.Errorf("%v: %s", attempt.State(), said.String())
	}
}
