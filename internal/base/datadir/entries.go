package datadir

import (
	"path"
	"slices"
)

// Entry is a file or directory that a node may have.
type Entry struct {
	Level    Level
	Pattern  string // its name, as for [path.Match]
	Encoding Encoding
	Damage   Response
	Restore  Fate
	Purge    Erasure
	Purpose  string
}

// Level is the directory that contains an entry.
type Level int

// The levels.
const (
	OfNode   Level = iota // DATA, and DATA/group-NAME for an additional group
	OfGroup               // groups/NAME below that
	OfShards              // DATA, in a sharded cluster; restores also use these at OfNode
)

// Encoding is the form of an entry's content.
type Encoding string

// The encodings.
const (
	Directory   Encoding = "directory"
	Marker      Encoding = "not read"
	Text        Encoding = "text"
	JSON        Encoding = "JSON"
	YAML        Encoding = "YAML"
	Checksummed Encoding = "checksummed"
	TwoCopies   Encoding = "checksummed, twice"
)

// Response is what a start does about a damaged entry.
type Response string

// The responses.
const (
	Refused  Response = "refused"  // the group does not serve, and the error names the remedy
	Repaired Response = "repaired" // from the log or a peer; if that fails, as for Refused
	Ignored  Response = "ignored"  // the group serves
	InForce  Response = "in force" // it has its effect, whatever it contains
	Nested   Response = "by entry" // it depends on which of its entries is damaged
)

// Fate is what a restore of the group does with an entry.
type Fate string

// The fates.
const (
	Kept       Fate = "kept"
	MovedAside Fate = "moved aside"
	Rebuilt    Fate = "rebuilt" // moved aside, and the restored copy has its own
)

// Erasure is what a purge does about deleted values in an entry.
type Erasure string

// The erasures.
const (
	NoValues    Erasure = "has no values"
	MayNameKeys Erasure = "may name keys"
	Erased      Erasure = "erased"
	InUse       Erasure = "listed while in use" // the node removes it when its job ends
	Listed      Erasure = "listed"              // only an operator removes it
	ByEntry     Erasure = "by entry"
	Foreign     Erasure = "not examined"
)

// Entries lists all that a data directory may contain, except for sockets. A file whose name ends
// in ".new" is an unfinished replacement, and is ignored.
var Entries = []Entry{
	{OfNode, LockFile, Marker, Ignored, Kept, NoValues,
		"Allows one process for each directory"},
	{OfNode, IdentityFile, TwoCopies, Refused, Rebuilt, NoValues,
		"Cluster, node and incarnation"},
	{OfNode, Reserve, Marker, Ignored, MovedAside, NoValues,
		"Space for a clean shutdown on a full disk"},
	{OfNode, Invitation, YAML, Refused, MovedAside, NoValues,
		"The settings that the node received when it joined"},
	{OfNode, RestoreRecord, JSON, Refused, Rebuilt, MayNameKeys,
		"The request and outcome of a restore under the cluster's own name"},
	{OfNode, RestoredWithNode, Marker, Ignored, MovedAside, NoValues,
		"The group was restored along with its node"},
	{OfNode, RedisFiles, Checksummed, Ignored, Kept, NoValues,
		"The imported or saved files of Redis; while they exist, `repld redis-server` requires it"},
	{OfNode, RedisInodes, Checksummed, Ignored, Kept, NoValues,
		"The inodes of those files, which reveal one that was put back"},
	{OfNode, RedisAOF, Checksummed, Ignored, MovedAside, NoValues,
		"The position at which appends may continue the AOF; without it, a rewrite comes first"},
	{OfNode, RedisRestore, Checksummed, Ignored, Kept, NoValues,
		"The last restore that those files are known to precede or follow; empty after a newer one"},
	{OfNode, RedisSerialPrefix + "*", Marker, Ignored, MovedAside, NoValues,
		"Its changing name reveals a copy that was unpacked over the directory"},
	{OfNode, Events, Directory, Ignored, MovedAside, MayNameKeys,
		"The event journal, with operator actions and clients' commands in separate files"},
	{OfNode, Drill, Directory, Ignored, MovedAside, InUse,
		"The fork of a running drill"},
	{OfNode, FormerDataNode, Directory, Ignored, MovedAside, NoValues,
		"On a witness: the files of an earlier start as a single node without data"},
	{OfNode, Staging, Directory, Ignored, Kept, Listed,
		"The copy that a restore is building"},
	{OfNode, Restoring, Directory, Refused, Kept, InUse,
		"An unfinished restore; the group does not start while it exists"},
	{OfNode, AsidePrefix + "*", Directory, Ignored, Kept, Listed,
		"On a volume: the data that `restore --force` has replaced"},
	{OfNode, "lost+found", Directory, Ignored, Kept, Foreign,
		"Belongs to the file system"},
	{OfNode, GroupDirPrefix + "*", Directory, Nested, Kept, ByEntry,
		"The data directory of an additional group"},
	{OfNode, Groups, Directory, Nested, Rebuilt, ByEntry,
		"Has the directory of the group"},

	{OfGroup, Epoch, TwoCopies, Refused, Rebuilt, NoValues,
		"Epochs, and the nodes that they were granted to (R3)"},
	{OfGroup, Members, TwoCopies, Refused, Rebuilt, NoValues,
		"The membership record and the history id (R16)"},
	{OfGroup, Origin, TwoCopies, Refused, MovedAside, NoValues,
		"Which epochs had a shared token store or consent to data loss, or began a group (R23)"},
	{OfGroup, Seen, Checksummed, Refused, MovedAside, NoValues,
		"The last known log position of each peer"},
	{OfGroup, Overrides, Checksummed, Ignored, MovedAside, NoValues,
		"The users whose lines in the ACL file have no effect, with a hash of each line; the node learns them again (R43)"},
	{OfGroup, KeptUsers, Checksummed, Refused, Rebuilt, NoValues,
		"The changes of users that a restore or rollback keeps, until the first active has written them (R43)"},
	{OfGroup, Token, Directory, Refused, MovedAside, NoValues,
		"The files of the token store; `raft` has the token log"},
	{OfGroup, Log, Directory, Repaired, Rebuilt, Erased,
		"Segments, and the files `clean`, `intent`, `doubt`, `newest`, `epochs` and `epochs-full`"},
	{OfGroup, State, Directory, Repaired, Rebuilt, Erased,
		"The Pebble database; it has a file `WRONG` once `verify` has found it wrong"},
	{OfGroup, NewState, Directory, Repaired, MovedAside, InUse,
		"A complete snapshot that waits for its installation"},
	{OfGroup, Replacement + "*", Directory, Ignored, MovedAside, InUse,
		"A state that is about to replace `state`; it has a suffix while it is built"},
	{OfGroup, "*.damaged", Directory, Ignored, MovedAside, InUse,
		"A damaged state, kept until there is a valid one"},
	{OfGroup, SuspectState, Marker, Ignored, MovedAside, MayNameKeys,
		"Makes the next start verify every block of the state"},
	{OfGroup, IncompleteState, Marker, Ignored, MovedAside, NoValues,
		"The state is still being built, so a standby answers no read from it"},
	{OfGroup, Checkpoints, Directory, Ignored, MovedAside, Erased,
		"Checkpoints from which standbys are being seeded"},
	{OfGroup, Ring, Directory, Ignored, MovedAside, Erased,
		"Recent local checkpoints"},
	{OfGroup, Incoming, Directory, Ignored, MovedAside, Listed,
		"A snapshot that is being received"},
	{OfGroup, KeyRestore, Directory, Ignored, MovedAside, InUse,
		"The earlier state of a running `restore --keys`"},
	{OfGroup, IncomingBackup, Directory, Ignored, MovedAside, Listed,
		"A backup that an earlier release was downloading"},
	{OfGroup, Diverged, Directory, Ignored, MovedAside, Listed,
		"Records that were removed from the log (R9)"},
	{OfGroup, SeededFromArchive, Marker, Ignored, MovedAside, NoValues,
		"The state is from the archive, whose log is yet to be fetched"},
	{OfGroup, Unarchived, Directory, Ignored, MovedAside, InUse,
		"Records that a restore took from a surviving node, until they are archived"},
	{OfGroup, ArchiveFolder, Checksummed, Ignored, MovedAside, NoValues,
		"The directory in which the node has known of its archive; it begins no other there, or in any directory if this is damaged"},
	{OfGroup, ShipHistory, Text, Ignored, MovedAside, NoValues,
		"The history that a log-shipping standby copies; it follows no other"},
	{OfGroup, ShipEnded, Marker, Ignored, MovedAside, NoValues,
		"A log-shipping standby has been promoted"},
	{OfGroup, Moved, JSON, Refused, MovedAside, NoValues,
		"The state in a reshard, if the group is not a shard"},
	{OfGroup, Maintenance, JSON, Refused, MovedAside, NoValues,
		"A pause of automatic failover"},
	{OfGroup, Hold, JSON, InForce, MovedAside, MayNameKeys,
		"The state is held until `replctl release`"},
	{OfGroup, Switchover, JSON, Ignored, MovedAside, NoValues,
		"A scheduled switchover; damage cancels it"},

	{OfShards, SealsPrefix + "*", Checksummed, Refused, Kept, MayNameKeys,
		"The seals of restores on a group, and the outcomes of this node's restores"},
	{OfShards, MovedPrefix + "*", JSON, Refused, Kept, NoValues,
		"The state in a reshard of a shard, or of a group that was restored in place"},
	{OfShards, DirectoryCache, JSON, Ignored, Kept, NoValues,
		"The cached members of all shards"},
	{OfShards, Machines, JSON, Ignored, Kept, NoValues,
		"Machines that have left all groups or were removed; other nodes report them too"},
	{OfShards, ReplacedHistories, JSON, Ignored, Kept, NoValues,
		"Histories that a restore has replaced; other nodes report them too"},
	{OfShards, Replaced, Directory, Ignored, Kept, Listed,
		"The data that restores in place have replaced"},
	{OfShards, Removed, Directory, Ignored, Kept, Listed,
		"The copies of shards that have left this node"},
	{OfShards, RestoringPrefix + "*", Directory, Ignored, Kept, Listed,
		"A group that is being restored in place, or what a plan or an interrupted restore keeps for a day"},
	{OfShards, RestoredPrefix + "*", Directory, Nested, Kept, InUse,
		"A group whose restore in place is committed"},
	{OfShards, JoiningPrefix + "*", Directory, Ignored, Kept, NoValues,
		"The directory of a shard that moves here, while it is being created"},
}

// Lookup returns the first entry of the given levels that matches a name.
func Lookup(name string, levels ...Level) (e Entry, found bool) {
	for _, e := range Entries {
		matches, _ := path.Match(e.Pattern, name) // the patterns are valid
		if matches && slices.Contains(levels, e.Level) {
			return e, true
		}
	}
	return Entry{}, false
}
