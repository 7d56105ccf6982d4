// Package layout names the files and directories of the log. log/FORMAT.md describes them.
package layout

// The names that the log creates in a data directory. A name that can exist during a restore
// must be listed in datadir.IsRestoredName.
const (
	BallastFile  = "BALLAST"
	FeaturesFile = "features" // exists once the feature version is above feature.Base
	LockFile     = "LOCK"
	ProgressFile = "floor"

	GroupsDir   = "groups"
	RaftDir     = "raft"
	SegmentsDir = "segments"
	SpoolsDir   = "spools"
)

// DivergedPrefix and a replica's number name the directory to which a diverged replica was moved.
const DivergedPrefix = "diverged."

// Suffixes of SegmentsDir for the files and directories that exist while a replica is replaced.
const (
	IncomingSuffix = ".incoming" // a replica that is being received
	RestoreSuffix  = ".restore"  // the segments of a snapshot stream
	OldSuffix      = ".replaced" // the previous segments
	InstallSuffix  = ".taking"   // the marker of an installation
	TrimmedSuffix  = ".trimmed"  // the start offsets of the leader

	// FormerOldSuffix is the OldSuffix of earlier releases. Operators give their own copies this name
	// too, so such a directory is never removed.
	FormerOldSuffix = ".old"
)
