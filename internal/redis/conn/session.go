package conn

import (
	"context"
	"time"

	"repld/internal/base/membudget"
	"repld/internal/redis/resp"
)

// State tells the driver of a [Session] what to do next.
type State uint8

const (
	// NeedInput: send Output, read bytes into Input, call Step.
	NeedInput State = iota
	// Flush: send Output, either now or batched with later replies, then call Step.
	Flush
	// Deliver: send Output now, because the session is about to wait. Then call Step, also if the
	// client is gone.
	Deliver
	// Waiting: a batch has been submitted to the Backend, or waits for its confirmation. Receive
	// from ResultReady, call SettleBatch, then Step.
	Waiting
	// Blocking: call RunBlocking, which may wait, then Step. On an event loop, instead move to a
	// dedicated goroutine and call SetOnLoop, then Step.
	Blocking
	// Closing: send Output, close the connection, call Close.
	Closing
)

// Session is the protocol state of a connection. It turns received bytes into replies.
type Session interface {
	// Step executes the next batch of the commands that were received.
	Step(ctx context.Context) State
	// RunBlocking does the work for which Step returned [Blocking].
	RunBlocking(ctx context.Context)
	// SetOnLoop sets whether Step runs on an event loop, and therefore must not block.
	SetOnLoop(yes bool)
	// Close releases the session's resources.
	Close()

	// Input returns the reader that takes received bytes.
	Input() *resp.Reader
	// InputArrived is called after bytes were added to Input, with the arrival of the first.
	InputArrived(at time.Time)
	// Output returns the replies to send.
	Output() []byte
	// TakeOutput is like Output, but transfers ownership of the bytes to the caller.
	TakeOutput() []byte
	// OutputCharge returns the charge for the output, which passes to its new owner too.
	OutputCharge() *membudget.Charge
	// OutputSent is called before ClearOutput with the time when the output was sent or queued.
	OutputSent(at time.Time)
	// ClearOutput drops the output after it was sent or queued.
	ClearOutput()
	// OutputQueued is called when push messages can no longer overtake the output. It returns until
	// when the connection may wait for a client that reads slowly. Zero means as long as the client
	// makes progress.
	OutputQueued() (until time.Time)
	// HasSpareBuffers reports whether the session holds more memory than small commands need.
	HasSpareBuffers() bool
	// ReleaseBuffers frees that memory. Step must have returned [NeedInput], and the output must
	// have been cleared.
	ReleaseBuffers()

	// ResultReady returns a channel that is signaled once each time Step returns [Waiting]. The
	// session also calls [Conn.ResultArrived] then.
	ResultReady() <-chan struct{}
	// SettleBatch processes that result. It may block.
	SettleBatch()
	// TrySettleBatch is like SettleBatch, but does nothing and returns false if it might block.
	TrySettleBatch() bool
	// HoldBatch may be called while the session is Waiting. It reports whether the session can take
	// more input although its result has not arrived. If so, the caller may add to Input, and calls
	// SubmitAhead.
	HoldBatch() bool
	// SubmitAhead submits the next batch if that need not wait for the earlier ones. It does not
	// block. Each batch has a result of its own, and Step returns Waiting until all are settled.
	SubmitAhead(ctx context.Context)
	// AbandonSubmission stops waiting for the result, because the server is closing.
	AbandonSubmission()

	// AcceptsPush reports whether other goroutines may send messages through [Conn.Pusher].
	AcceptsPush() bool
	// AwaitsPush reports whether the client waits for such messages, and so is never idle.
	AwaitsPush() bool
	// HasPushRequest reports whether the next Step will begin to accept push messages.
	HasPushRequest() bool
	// StopPushes ends all sources of push messages.
	StopPushes()

	// IsCold reports whether the session's reads often miss the block cache.
	IsCold() bool
	// RetryWithoutFetch is called after Step returned [Blocking]. If the cause is a single read
	// that has needed the disk for the first time, it calls enqueue. If that succeeds, the next
	// Step tries the read again without waiting for the disk. It returns whether that is so.
	RetryWithoutFetch(enqueue func() bool) bool

	// WritesBlocked reports whether writes are refused because of an earlier retryable error (R17).
	WritesBlocked() bool
	// UnblockWrites is called when the client is known to have read that error.
	UnblockWrites()
}
