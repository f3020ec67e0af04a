package forward

// This file decides what a standby or an agent does about commands that have no reply (R42).

// Effect is what is known about the effects of such commands.
type Effect uint8

const (
	// NoEffect means that they were not sent, were refused, or are proven not to have run.
	NoEffect Effect = iota
	// EffectInDoubt means that their answer is lost, and that no active has answered a query yet.
	EffectInDoubt
	// EffectUnprovable means that no query can tell, because the saved replies may be gone.
	EffectUnprovable
)

// Unanswered describes the commands of one client after an attempt that brought them no reply.
type Unanswered struct {
	Effect Effect
	// Blocks says that they are one command that may block on a key, and Overdue that its own
	// timeout has passed.
	Blocks, Overdue bool
	// Reached says that the attempt had a link to an active.
	Reached bool
	// Unconfirmed says that an active has refused them because it could not confirm its epoch.
	Unconfirmed bool
	// Expired says that they have waited for an active as long as any command does.
	Expired bool
	// Connected says that their client still waits.
	Connected bool
}

// Recovery is the next step for [Unanswered] commands. None of them makes up a result.
type Recovery uint8

const (
	// Resend sends them again.
	Resend Recovery = iota
	// ResumeBlocking sends the command again with the rest of its timeout, and with a new wait for
	// an active.
	ResumeBlocking
	// Ask queries an active for their outcome.
	Ask
	// Refuse answers them with an error that says that nothing was done.
	Refuse
	// ReportUnknown answers them with -UNKNOWN.
	ReportUnknown
	// Disconnect closes the connection without a reply. The workers of some job queues exit on an
	// error reply, but none exit on a closed connection.
	Disconnect
)

// Next returns the next step.
func (u Unanswered) Next() Recovery {
	switch {
	case u.Effect == NoEffect:
		return u.nextWithoutEffect()
	case u.Effect == EffectInDoubt && !u.Expired:
		return Ask
	case u.Effect == EffectInDoubt && u.Blocks && u.Connected:
		// The saved reply may be the only copy of a job. A plain connection would deliver it after
		// an outage of any length, also beyond the command's timeout.
		return Ask
	case u.Blocks:
		return Disconnect
	}
	return ReportUnknown
}

func (u Unanswered) nextWithoutEffect() Recovery {
	switch {
	case u.Blocks && u.Reached && !u.Overdue:
		return ResumeBlocking
	case !u.Expired:
		// Also if it is overdue: only an active that has seen its keys can report a timeout (R14).
		return Resend
	case u.Overdue && u.Unconfirmed:
		return Disconnect // as that active does with its own clients
	}
	return Refuse
}
