package log

import (
	"strings"

	"kalamlog.dev/kalam/log/internal/fileio"
)

// Names in a data directory that other packages need. FORMAT.md describes the files.
const (
	// IdentityFile holds the node's Identity. A restore writes it last.
	IdentityFile = "node"

	// RestoreFile marks a data directory while a backup is being restored into it. Without the
	// marker, a partial restore would be mistaken for a node's data.
	RestoreFile = "RESTORING"

	// TempSuffix is appended to the name of a file while its new contents are being written.
	TempSuffix = fileio.TempSuffix
)

// LostAndFound is the directory that a new ext4 file system has. A directory that contains nothing
// else counts as empty.
const LostAndFound = "lost+found"

// The other names that the log creates in a data directory. A name that can exist during a restore
// must be listed in IsRestoredName.
const (
	ballastFile      = "BALLAST"
	featuresFile     = "features" // exists once the feature version is above feature.Base
	lockFile         = "LOCK"
	progressFileName = "floor"

	groupsDir   = "groups"
	raftDir     = "raft"
	segmentsDir = "segments"
	spoolsDir   = "spools"
)

// IsRestoredName reports whether the log can create a file or directory with this name at the top
// of a data directory during a restore, before it writes IdentityFile. The caller must first remove
// any TempSuffix from name.
func IsRestoredName(name string) bool {
	switch name {
	case RestoreFile, ballastFile, featuresFile, lockFile, progressFileName,
		groupsDir, raftDir, segmentsDir, spoolsDir,
		segmentsDir + oldSuffix, segmentsDir + restoreSuffix,
		segmentsDir + installSuffix, segmentsDir + trimmedSuffix:
		return true
	}
	return false
}

// MayHoldSegments reports whether a directory with this name, at the top of a data directory, can
// hold segments although a restore does not create it.
func MayHoldSegments(name string) bool {
	return name == segmentsDir+formerOldSuffix || strings.HasPrefix(name, segmentsDir+incomingSuffix)
}

// IsTransferName reports whether name is reserved, at the top of a data directory, for the files
// and directories that the log uses while it receives or installs a replica.
func IsTransferName(name string) bool { return strings.HasPrefix(name, segmentsDir+".") }
