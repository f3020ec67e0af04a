package failover

// Sighting is the former name of [ObservedPosition].
//
// Deprecated: Use [ObservedPosition].
type Sighting = ObservedPosition

// Observation is the former name of [DetectorEvent].
//
// Deprecated: Use [DetectorEvent].
type Observation = DetectorEvent

// Measure is the former name of [DetectorAction].
//
// Deprecated: Use [DetectorAction].
type Measure = DetectorAction

// Bounds is the former name of [StepTimeouts].
//
// Deprecated: Use [StepTimeouts].
type Bounds = StepTimeouts

// Spread is the former name of [Propagation].
//
// Deprecated: Use [Propagation].
type Spread = Propagation

// Electorate is the former name of [VoterSet].
//
// Deprecated: Use [VoterSet].
type Electorate = VoterSet

// Debts is the former name of [OutstandingLeases].
//
// Deprecated: Use [OutstandingLeases].
type Debts = OutstandingLeases

// Slots is the former name of [StateFile].
//
// Deprecated: Use [StateFile].
type Slots = StateFile

// SlotsOptions is the former name of [StateFileOptions].
//
// Deprecated: Use [StateFileOptions].
type SlotsOptions = StateFileOptions

// Stand is the former name of [FailoverStatus].
//
// Deprecated: Use [FailoverStatus].
type Stand = FailoverStatus

// Outlook is the former name of [TakeoverForecast].
//
// Deprecated: Use [TakeoverForecast].
type Outlook = TakeoverForecast

// Prospect is the former name of [TakeoverInput].
//
// Deprecated: Use [TakeoverInput].
type Prospect = TakeoverInput

// Situation is the former name of [DecisionInput].
//
// Deprecated: Use [DecisionInput].
type Situation = DecisionInput

// Hear is the former name of [Members.MergeFrom].
//
// Deprecated: Use [Members.MergeFrom].
func (m *Members) Hear(o *Members, from, self string, configured Roster) *Members {
	return m.MergeFrom(o, from, self, configured)
}
