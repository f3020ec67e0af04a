package server

import "repld/internal/redis/ending"

// action is what a session does next.
type action uint8

const (
	actClose action = iota
	actProtocolError
	actNeedInput
	actStream       // write the next chunk of a streamed reply
	actDeliver      // send the earlier replies, because the command may block
	actConfirm      // ask other nodes before the batch reads; see [readConfirmation]
	actRead         // execute the batch on committed state
	actSubmit       // give the batch to the sequencer
	actUpload       // give it the next chunk of a large string
	actSendFromLoop // forward the batch without leaving the event loop
	actQueueOnLoop  // queue the commands of a transaction that will be forwarded
	actAnswerAtGate // refuse or redirect what needs the group's data
	actFetch        // read from the disk what a command has missed
	actPrecompute   // do the reads of a long write; see [longWork]
	actHold         // hold the batch in flight, and take more input; see [heldBatches]
	actAwaitResult  // wait for the results of the batches in flight

	// These may wait. Step returns conn.Blocking, and RunBlocking does them.
	actLeaveLoop          // only move to a dedicated goroutine
	actAwaitAnswer        // receive the answer to the request of actSendFromLoop
	actDelayLogin         // delay the reply to a wrong password
	actAwaitLease         // wait until the replicated users are confirmed
	actAskForModules      // ask the active whether a module is enabled
	actAwaitMemory        // wait for memory; see [sessionMemory]
	actAwaitRoute         // wait for an active or at a gate; see [router]
	actAwaitUnpause       // wait for the end of CLIENT PAUSE
	actAwaitSubscribes    // wait for earlier subscriptions; see [subscribeQueue]
	actAwaitConfirmations // wait for the queued replies; see [subscriptions]
	actForward            // forward the batch to the active
	actForwardReads       // forward reads, after actRead has found that this node serves none
	actRunAlone           // execute a command that may wait, such as WAIT
)

// nextAction decides what the session does next, and collects a batch if the last one is finished.
// Every reason for which a batch waits or is executed elsewhere belongs here, in order of priority.
func (s *Session) nextAction() action {
	switch {
	case s.submission.inFlight && s.held.canHold():
		return actHold
	case s.submission.inFlight, s.confirmation.waiting(): // the sequencer may own the session
		return actAwaitResult
	case s.streamed != nil && s.inLoop:
		return actLeaveLoop // the rest may be on the disk
	case s.streamed != nil:
		return actStream
	case s.fwd.inFlight.Load() != nil:
		return actAwaitAnswer
	case s.identity.delayedReply.wait > 0:
		return actDelayLogin
	}
	s.prepareBatch()
	s.reads.underLease = false
	lacksLease := s.batch.unfinished() && s.mustAwaitLease() // may end the connection
	switch end := s.end.Reason(); {
	case !end.Allows(ending.Execute), len(s.batch.entries) == 0 && !end.Allows(ending.Start):
		return actClose
	case s.mustAwaitConfirmations(), lacksLease && s.subscriptions.queued:
		return actAwaitConfirmations
	case lacksLease:
		return actAwaitLease
	case s.batch.asksForModules:
		return actAskForModules
	case len(s.batch.entries) == 0 && s.input.err != nil:
		return actProtocolError
	case len(s.batch.entries) == 0 && s.held.pending() && !s.held.mayReadAhead():
		return actAwaitResult
	case len(s.batch.entries) == 0 && s.memory.admitInput():
		return actNeedInput
	case s.order.mustWait():
		return actAwaitSubscribes
	case s.memory.wanted != nil:
		return actAwaitMemory
	case s.router.update():
		return actAwaitRoute
	case s.isPaused():
		return actAwaitUnpause
	case s.confirmation.mustRequest():
		return actConfirm
	case s.inLoop && s.mayStallLoop():
		return actLeaveLoop
	case s.fwd.mustForward() && !s.tryUnderLease():
		return s.fwd.chooseAction()
	case s.batch.blocking:
		return actRunAlone
	case s.router.route.gate != nil:
		return actAnswerAtGate
	case s.batch.needsSequencer && s.batch.entries[0].mayBlock && s.out.Len() > 0 && !s.relayed:
		return actDeliver
	case s.miss != nil:
		return actFetch
	case !s.batch.needsSequencer:
		return actRead
	case s.call.Precomputation.Pending():
		return actPrecompute
	case s.held.pending() && s.batch.mayBlockOnKey():
		return actAwaitResult
	case s.uploads.pending():
		return actUpload
	}
	return actSubmit
}

// prepareBatch collects a batch if there is none, and takes note of a promotion.
func (s *Session) prepareBatch() {
	if !s.batch.unfinished() && s.end.Allows(ending.Execute) {
		s.collectBatch()
		s.order.beginBatch()
	}
	if s.fwd.links.Watching() && s.srv.active.Active() {
		s.fwd.links.CloseLink() // keys watched on the link count as changed
	}
}
