package doctor

import "strings"

// AlarmKind is a generic description of one kind of alarm. It is shown to readers who must not see
// the alarm's own text, which may quote keys and reasons.
type AlarmKind struct {
	Prefix       string // prefix of the alarm's name
	Message, Fix string
}

var kinds = []AlarmKind{
	{"active-address", "The active could not acquire the virtual IP address.",
		"Check that repld-address is running."},
	{"archive", "Log archiving is failing.",
		"Check that the archive is writable; replctl status shows the error."},
	{"background-", "A background job, such as expiry, stays behind or fails.",
		"replctl status shows the job and the cause."},
	{"backup", "Scheduled backups or their expiry are failing.",
		"replctl status shows the error."},
	{"certificate", "A certificate has expired or expires soon.",
		"Run replctl certs renew, and copy the certificate to the node."},
	{"clocks-differ", "The clocks of the nodes differ.",
		"Synchronize them: timedatectl set-ntp true."},
	{"copies-differ", "The data differs between nodes.",
		"replctl verify --keys 100 lists the keys; --repair-from repairs a standby."},
	{"degraded", "Writes are acknowledged with fewer synchronous standbys than configured.",
		"Bring the missing standby back. It rejoins the sync set automatically."},
	{"disk-full", "The disk is nearly full: writes are refused.",
		"Free up disk space. Deleting keys is still allowed."},
	{"diverged-no-room", "A standby cannot replicate, because its diverged records do not fit on its disk.",
		"Free up disk space on that node."},
	{"drill", "The last failover drill missed its objectives.",
		"replctl drill shows the duration of each step."},
	{"epoch-conflict", "The same epoch was granted to two nodes.",
		"If this persists, demote the active and promote it again."},
	{"event-journal", "The event journal cannot be written.",
		"Check the disk of that node."},
	{"former-voters", "The active cannot serve until a majority of the former voters knows the new ones.",
		"Start the former voters that replctl status names."},
	{"held", "An operator has paused log replay on the node.",
		"Resume it with replctl release."},
	{"history-conflict", "A node keeps committed records that the active lacks.",
		"Choose which data to keep: docs/operating/histories.md."},
	{"history-differs", "Two nodes have different histories.",
		"Keep both data directories, and run replctl verify on them."},
	{"import", "A migration from or to Redis blocks writes.",
		"replctl status shows the next step."},
	{"keys-inconsistent", "The rows of some keys contradict each other.",
		"Run replctl verify --repair-keys."},
	{"log-repaired", "The log was damaged.",
		"Check the disk; replctl status shows what was repaired."},
	{"log-shipping", "Log shipping from the other cluster's archive has stopped.",
		"replctl status shows the cause."},
	{"no-active", "There is no active node: writes are refused.",
		"replctl status shows what blocks the failover."},
	{"no-answer", "A node does not answer.",
		"Start it, or check its network."},
	{"no-take-over", "No node would take over if the active failed.",
		"replctl status shows the cause and the fix."},
	{"no-token", "The token (leader lock) cannot be read, so no node can be promoted.",
		"Start the missing voters, or check the token store."},
	{"not-promoted", "A node without peers could not become the active.",
		"replctl status shows the cause."},
	{"not-serving", "The active cannot answer reads or acknowledge writes.",
		"replctl status shows the cause and the fix."},
	{"path", "A node answers on only one of its addresses.",
		"Check the network of the other address."},
	{"restored-members", "A restored group does not have all its members yet.",
		"replctl status names the nodes that it waits for."},
	{"scrub", "The corruption scan could not read all of the log or state.",
		"Check the disk."},
	{"seeding", "The seeding of a standby has failed, and is retried.",
		"replctl status shows the cause and the fix."},
	{"service-differs", "A failover can lock clients out or stop the archive.",
		"Give all data nodes the same client and archive settings."},
	{"shard-down", "A shard has had no active for longer than a failover takes.",
		"replctl slots status shows the cause and the fix."},
	{"size-limit-pending", "The configured size limit is not in force.",
		"Give all data nodes the same limits.size and evict; replctl status shows the cause."},
	{"size-limit-reached", "The data has reached its size limit: writes that add data are refused.",
		"Delete keys or raise limits.size; replctl usage shows what uses the space."},
	{"slot-directory", "Two nodes disagree about the cluster or its hash slots.",
		"Give all nodes the same cluster, slot_space and slots."},
	{"slots", "The group does not serve its hash slots.",
		"replctl slots status shows the cause and the fix."},
	{"state-damaged", "The state is damaged or is being replaced.",
		"Check the disk; replctl status shows the progress of the repair."},
	{"stranger", "A node was refused, because its identity or history is wrong.",
		"replctl status shows the cause and the fix."},
	{"token-taken", "The token (leader lock) was taken by a node that never became active.",
		"Switch over, or demote and promote the active."},
	{"token-unowned", "The token store does not record which cluster it belongs to.",
		"Grant the etcd user readwrite on the key token.owner."},
	{"unchecked-scripts", "A standby of an older release forwards scripts without the rules of their user.",
		"Upgrade that standby."},
	{"unsafe-settings", "Some settings allow unauthorized access.",
		"repld check-config lists them."},
}

// KindOf returns the kind of the alarm called name.
func KindOf(name string) AlarmKind {
	for _, k := range kinds {
		if strings.HasPrefix(name, k.Prefix) {
			return k
		}
	}
	return AlarmKind{Prefix: name, Message: "An alarm was raised: " + name + ".", Fix: "replctl status shows the details."}
}
