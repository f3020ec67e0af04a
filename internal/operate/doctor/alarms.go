package doctor

import "strings"

// Kind is what people are told of one kind of alarm, where its own text, which may quote keys and reasons, is not for all who read it.
type Kind struct {
	Prefix     string // of the alarm's name
	Says, Cure string
}

var kinds = []Kind{
	{"archive", "The log is not archived.", "Look whether the archive can be written: replctl status says the error."},
	{"certificate", "A certificate ends soon, or has ended.", "Issue a new one and reload the node."},
	{"clocks-differ", "The clocks of the nodes differ.", "Set them right: timedatectl set-ntp true."},
	{"copies-differ", "Copies of the data differ.", "replctl verify --keys 100 names the keys; --repair-from mends a standby."},
	{"degraded", "Fewer copies are promised than configured.", "Bring the missing standby back. The sync set grows back by itself."},
	{"disk-full", "The disk is nearly full: writes are refused.", "Make room. Deleting keys is allowed."},
	{"drill", "The last drill missed its objectives.", "replctl drill shows where the time goes."},
	{"epoch-conflict", "Two nodes were promised one epoch.", "If it lasts, demote the active and promote it again."},
	{"event-journal", "The event journal cannot be written.", "Look after the disk of that node."},
	{"held", "The node applies nothing, at a person's word.", "replctl release ends it."},
	{"history-conflict", "A node keeps committed records that the active lacks.", "Choose which data to keep: docs/operating/histories.md."},
	{"history-differs", "Two nodes have different histories.", "Keep both data directories, and run replctl verify on them."},
	{"log-repaired", "The log was damaged.", "Look after the disk: replctl status says what was done."},
	{"log-shipping", "The archive of the other cluster is not followed.", "replctl status says why."},
	{"no-active", "Nobody is active: writes are refused.", "replctl status says why nobody takes over."},
	{"no-answer", "A node does not answer.", "Start it, or look after its network."},
	{"no-take-over", "Nobody would take over if the active died.", "replctl status says why, and what to do."},
	{"no-token", "The token cannot be read: nobody can be promoted.", "Start the voters that are missing, or look after the token's store."},
	{"scrub", "Log or state could not be read through.", "Look after the disk."},
	{"service-differs", "A failover can lock clients out or stop the archive.", "Give all data nodes the same client and archive settings."},
	{"state-damaged", "The state is damaged, or being replaced.", "Look after the disk: replctl status says what is done."},
	{"token-taken", "The token was taken by a node that never began.", "Switch over, or demote and promote the active."},
	{"unsafe-settings", "Settings let strangers in.", "repld check-config names them."},
}

// KindOf returns the kind of the alarm called name.
func KindOf(name string) Kind {
	for _, k := range kinds {
		if strings.HasPrefix(name, k.Prefix) {
			return k
		}
	}
	return Kind{Prefix: name, Says: "An alarm was raised: " + name + ".", Cure: "replctl status says what it is about."}
}
