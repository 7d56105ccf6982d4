package log

import (
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/segment"
	"kalamlog.dev/kalam/log/internal/transfer"
	"kalamlog.dev/kalam/log/internal/types"
)

// Identifiers and positions. Package types documents them.
type (
	TableID     = types.TableID
	PartitionID = types.PartitionID
	Offset      = types.Offset
	Index       = types.Index
	GroupID     = types.GroupID
	NodeID      = types.NodeID
	ReplicaID   = types.ReplicaID
	Leader      = types.Leader
	Partition   = types.Partition
	Position    = types.Position
	Part        = types.Part
	Tag         = types.Tag
)

// The contract between the log and the state. Package types documents it.
type (
	Fold        = types.Fold
	GrowingFold = types.GrowingFold
	NewGroup    = types.NewGroup
	Step        = types.Step
	SplitStep   = types.SplitStep
	Appender    = types.Appender
	EntryMeta   = types.EntryMeta
	Checkpoint  = types.Checkpoint
	Start       = types.Start
	Gap         = types.Gap
	Packed      = types.Packed
	BatchAt     = types.BatchAt
	TimeResets  = types.TimeResets
)

// The replicas of placed groups. Package types documents them.
type (
	Assignment    = types.Assignment
	Assigned      = types.Assigned
	ReplicaState  = types.State
	AssigningFold = types.AssigningFold
	MovableFold   = types.MovableFold
)

// The states of an Assigned replica.
const (
	Planned = types.Planned
	Copying = types.Copying
	Active  = types.Active
	Leaving = types.Leaving
)

// Types of the other parts of the log that appear in its interface.
type (
	Record          = segment.Record
	Scan            = segment.Scan
	Tail            = segment.Tail
	SegmentInfo     = segment.Info
	Digest          = segment.Digest
	Identity        = datadir.Identity
	DataFiles       = transfer.DataFiles
	CorruptionError = fileio.CorruptionError
)

// Constants of package types.
const (
	MaxGroups     = datadir.MaxGroups
	FirstBatches  = types.FirstBatches
	MaxNodeID     = types.MaxNodeID
	MinTag        = types.MinTag
	MaxTag        = types.MaxTag
	MinTimeReset  = types.MinTimeReset
	TimeResetSize = types.TimeResetSize
	firstGroup    = types.FirstGroup
)

// Errors of the parts of the log.
var (
	ErrSnapshotStopped = types.ErrSnapshotStopped
	ErrSnapshotAborted = types.ErrSnapshotAborted
	ErrPostponed       = segment.ErrPostponed
	ErrSegmentInUse    = segment.ErrSegmentInUse
)

// PositionOf returns the earliest position that covers all parts. Parts of index 0 are dropped.
func PositionOf(parts ...Part) Position { return types.PositionOf(parts...) }

// ParsePosition reads the text form of a Position. The error is a *problem.Error PositionInvalid.
func ParsePosition(s string) (Position, error) { return types.ParsePosition(s) }
