package admin

import (
	"time"

	"repld/wal"
)

// BackupRequest asks Node (by default, the receiving node) to back up its state to its archive.
type BackupRequest struct {
	Node string `json:"node,omitempty"`
	Note string `json:"note,omitempty"`
	// Protect keeps expiry from removing the backup.
	Protect bool `json:"protect,omitempty"`
	// AllowDataLoss makes restores follow this node, although its log lacks the end of the archive.
	AllowDataLoss bool `json:"allow_data_loss,omitempty"`
	// NoDigest lets the node check the rows, and compute their digest, after it has answered.
	NoDigest bool `json:"no_digest,omitempty"`
}

// BackupResult describes a completed backup.
type BackupResult struct {
	ID       string       `json:"id"`
	Node     string       `json:"node"`
	URL      string       `json:"url"`
	Position wal.Position `json:"position"`
	Digest   wal.Hash     `json:"digest"`
	Keys     int64        `json:"keys"`
	Files    int          `json:"files"`
	Bytes    int64        `json:"bytes"`
	Sent     int64        `json:"sent"` // bytes uploaded; the archive already had the rest
	Seconds  float64      `json:"seconds"`
	// Unchecked means that Digest is not known yet; see [BackupRequest.NoDigest].
	Unchecked bool `json:"unchecked,omitempty"`
}

// ArchiveStatus reports the progress of log archiving.
type ArchiveStatus struct {
	URL        string       `json:"url"`
	Archives   bool         `json:"archives"` // this node is the current archiver
	Archived   wal.Position `json:"archived"`
	LagRecords uint64       `json:"lag_records"`
	// Age of the oldest committed record that is not archived.
	LagSeconds float64    `json:"lag_seconds"`
	Gap        wal.LSN    `json:"gap,omitempty"`
	Error      string     `json:"error,omitempty"`
	Since      time.Time  `json:"since,omitzero"` // when Error first occurred
	Backup     LastBackup `json:"backup,omitzero"`
	// Inherited is set while a restored history has no backup of its own, but can already be
	// restored from a backup of an earlier generation.
	Inherited bool `json:"inherited,omitempty"`
	// CheckFailed is set if the last check of the rows of a backup has failed.
	CheckFailed bool `json:"check_failed,omitempty"`
}

// LastBackup is the newest backup that a node has made, or has seen in the archive.
type LastBackup struct {
	Node    string    `json:"node"` // the node that took the backup
	LSN     wal.LSN   `json:"lsn"`
	Created time.Time `json:"created"`
	Early   bool      `json:"early,omitempty"` // heavy writes have brought it forward
}

// LastBackup returns the newest backup known to any node, or the zero value if there is none.
func (s ClusterStatus) LastBackup() (last LastBackup) {
	for _, n := range s.Nodes {
		if n.Archive != nil && n.Archive.Backup.Created.After(last.Created) {
			last = n.Archive.Backup
		}
	}
	return last
}
