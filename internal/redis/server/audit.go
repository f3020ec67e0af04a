package server

import (
	"bytes"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"

	"repld/internal/base/platform"
	"repld/internal/redis/commands"
	"repld/internal/redis/psyncserver"
)

// AuditedCommand says who has sent a command with [commands.Audited], or has begun to replicate.
// It has no key, value or secret.
type AuditedCommand struct {
	Command string // such as "config|set"
	Target  string // the databases, library or names of parameters; may be empty
	Script  bool   // a script has called it
	// Forwarded is set on a standby that has sent the command. The active reports it too.
	Forwarded bool

	User string // empty if only the standby knows it
	// Either the client's address, or the standby that has its connection. A forwarded request does
	// not have the address.
	Addr, Standby string
	Host          string            // Addr without the port, or "unix socket"
	Process       *platform.Process // of a client on a unix socket; otherwise nil
}

// maxAuditedPerRecord is the number of different commands in one script or transaction from which
// their targets are left out.
const maxAuditedPerRecord = 64

// auditor reports the commands of a session to [Options.OnAudited]. A write is reported when its
// record is appended: it can then no longer be restarted or undone, and the report does not depend
// on whether this node learns of the commit.
type auditor struct {
	s        *Session
	socket   net.Conn         // nil unless it is a unix socket
	inRecord []AuditedCommand // the writes of the record that is being evaluated
}

// addAudit makes an audited command report its successful calls. Wrapping the handler covers the
// calls by transactions, scripts and commands such as REPLD.ONCE.
func addAudit(cmd *commands.Command) {
	if !cmd.Has(commands.Audited) {
		return
	}
	do := cmd.Do
	cmd.Do = func(c *commands.Call) error {
		from := c.W.Len()
		err := do(c)
		succeeded := (err == nil || errors.Is(err, commands.ErrReplied)) && !c.W.HasErrorAt(from)
		if host, ofClient := c.Host.(commandHost); ofClient && succeeded {
			host.s.audit.noteCall(cmd, c)
		}
		return err
	}
}

func (a *auditor) noteCall(cmd *commands.Command, c *commands.Call) {
	call := describeCall(cmd, c.Args, c.DB)
	call.Script = c.Script
	if !cmd.Has(commands.Write) {
		a.report(call)
		return
	}
	if len(a.inRecord) >= maxAuditedPerRecord {
		call.Target = ""
	}
	if !slices.Contains(a.inRecord, call) {
		a.inRecord = append(a.inRecord, call)
	}
}

// endRecord reports the writes of a record if it was appended.
func (a *auditor) endRecord(appended bool) {
	if appended {
		for _, call := range a.inRecord {
			a.report(call)
		}
	}
	a.inRecord = nil
}

// reportForwarded reports the audited commands that the active may have executed for e, which is
// the command before s.batch.next. The standby cannot see those that a script calls.
func (a *auditor) reportForwarded(e *batchEntry, reply []byte) {
	switch {
	case e.cmd == nil, e.isQueued(), len(reply) == 0:
	case reply[0] == '-' && !bytes.HasPrefix(reply, []byte("-UNKNOWN")):
	case e.cmd.Name != "exec":
		a.reportIfAudited(e.cmd, e.args, a.s.call.DB)
	case reply[0] != '_' && !bytes.HasPrefix(reply, []byte("*-1")): // no watched key has changed
		a.reportTransaction(e)
	}
}

func (a *auditor) reportTransaction(exec *batchEntry) {
	s := a.s
	db := s.call.DB
	if exec.endsOwnTransaction() {
		for _, q := range s.tx.queued {
			if q.cmd.Name == "select" {
				if selected, ok := commands.ParseDatabase(q.args[1]); ok {
					db = selected
				}
			}
			a.reportIfAudited(q.cmd, q.args, db)
		}
		return
	}
	queued := s.batch.entries[:s.batch.next-1]
	first := len(queued)
	for first > 0 && queued[first-1].isQueued() {
		first--
	}
	for i := first; i < len(queued); i++ {
		a.reportIfAudited(queued[i].cmd, queued[i].args, db)
	}
}

func (a *auditor) reportIfAudited(cmd *commands.Command, args [][]byte, db int) {
	cmd, args = a.s.srv.shared.Table.Unwrap(cmd, args)
	if cmd == nil || !cmd.Has(commands.Audited) {
		return
	}
	call := AuditedCommand{Command: cmd.Full}
	// Only the active checks the names of parameters, and a misplaced argument may be a secret.
	if cmd.Has(commands.Write) {
		call = describeCall(cmd, args, db)
	}
	call.Forwarded = true
	a.report(call)
}

// report adds the client to call, and passes it on.
func (a *auditor) report(call AuditedCommand) {
	s := a.s
	if s.srv.opts.OnAudited == nil {
		return
	}
	call.User = s.identity.name()
	if s.relayed {
		call.Standby = s.peer
		if call.Command == "config|set" && !s.call.InExec {
			call.User = "" // the standby has sent it with its own rights; see replicateSetting
		}
	} else {
		call.Addr, call.Host = s.info.Addr, s.identity.host()
	}
	if a.socket != nil {
		if process, err := platform.PeerCredentials(a.socket); err == nil {
			call.Process = &process
		}
	}
	s.srv.opts.OnAudited(call)
}

// describeCall returns the name and the target of an audited command that runs in database db.
func describeCall(cmd *commands.Command, args [][]byte, db int) AuditedCommand {
	var target []string
	switch cmd.Full {
	case "flushdb":
		target = []string{strconv.Itoa(db)}
	case "swapdb":
		target = []string{commands.TruncateArg(args[1]), commands.TruncateArg(args[2])}
	case "function|delete":
		target = []string{commands.TruncateArg(args[2])}
	case "config|set":
		for i := 2; i < len(args); i += 2 {
			target = append(target, strings.ToLower(string(args[i])))
		}
	}
	return AuditedCommand{Command: cmd.Full, Target: strings.Join(target, ",")}
}

// describeSync is like describeCall for SYNC and PSYNC.
func describeSync(cmd *commands.Command, conf psyncserver.ReplConf) AuditedCommand {
	if conf.RDBOnly {
		return AuditedCommand{Command: cmd.Full, Target: "export"}
	}
	return AuditedCommand{Command: cmd.Full, Target: "replica"}
}
