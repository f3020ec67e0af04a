package datadir

// DefaultGroup is the name of the group that uses the data directory of its node as its own.
const DefaultGroup = "default"

// Names in the data directory of a node or of an additional group.
const (
	LockFile          = "LOCK"
	IdentityFile      = "identity"
	Reserve           = "reserve"
	Invitation        = "joined.yml"
	RestoreRecord     = "restore.json"
	RestoredWithNode  = "restored-with-node"
	RedisFiles        = "redis-files"
	RedisInodes       = "redis-inodes"
	RedisAOF          = "redis-aof"
	RedisRestore      = "redis-restore"
	RedisSerialPrefix = "redis-serial."
	Events            = "events"
	Drill             = "drill"
	FormerDataNode    = "former-data-node"
	Staging           = "restoring.new"
	Restoring         = "restoring"
	AsidePrefix       = "before-"
	GroupDirPrefix    = "group-"
	Groups            = "groups"
)

// Names in the directory of a group.
const (
	Epoch             = "epoch"
	Members           = "members"
	Origin            = "origin"
	Seen              = "seen"
	Overrides         = "overrides"
	KeptUsers         = "kept-users"
	Token             = "token"
	Log               = "wal"
	State             = "state"
	NewState          = "state.new"
	Replacement       = "state.back"
	SuspectState      = "state.suspect"
	IncompleteState   = "state.incomplete"
	Checkpoints       = "checkpoints"
	Ring              = "ring"
	Incoming          = "incoming"
	KeyRestore        = "key-restore"
	IncomingBackup    = "incoming.backup"
	Diverged          = "diverged"
	SeededFromArchive = "seed.archive"
	Unarchived        = "unarchived"
	ArchiveFolder     = "archive.folder"
	ShipHistory       = "ship.history"
	ShipEnded         = "ship.ended"
	Moved             = "moved"
	Maintenance       = "maintenance"
	Hold              = "hold"
	Switchover        = "switchover"
)

// Names beside the directories of shards. Those of restores are inside the data directory of any
// other group. A prefix is followed by the name of the group.
const (
	SealsPrefix       = "seals-"
	MovedPrefix       = "moved-"
	DirectoryCache    = "directory.json"
	Machines          = "machines.json"
	ReplacedHistories = "replaced.json"
	Replaced          = "replaced"
	Removed           = "removed"
	RestoringPrefix   = "restoring-"
	RestoredPrefix    = "restored-"
	JoiningPrefix     = "joining-"
)
