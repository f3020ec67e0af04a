package admin

// StandbyLeaseValid is the state of a standby that holds its lease.
const StandbyLeaseValid = "valid"

// StandbyLeaseStatus describes the reads of a node with client.standby_lease.
type StandbyLeaseStatus struct {
	// State is [StandbyLeaseValid], [RoleActive], or a word for why the standby has no lease.
	State string `json:"state"`
	// Cause and Remedy are set if the lack of a lease needs an operator's attention.
	Cause          string `json:"cause,omitempty"`
	Remedy         string `json:"remedy,omitempty"`
	LocalReads     uint64 `json:"local_reads"`
	ForwardedReads uint64 `json:"forwarded_reads"`
}
