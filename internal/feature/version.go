package feature

import (
	"fmt"
	"strconv"
	"strings"
)

// Version is a feature version. The numbers are stored, and never change.
type Version uint32

// The feature versions. To add one, add a line before next.
const (
	None          Version = iota // releases that do not exchange versions
	Base                         // everything that needs no later version
	ReadReplicas                 // members that stay non-voting
	DerivedTables                // event tables, materialized views and queues
	Lake                         // bounded history, PURGE, storages and Iceberg snapshots
	Transactions                 // locks, unique and foreign keys, sequences and further column types
	Safeguards                   // history and default privileges, purges of past versions, and exact values
	Pipelines                    // version 2 of view plans, and changes to running views and queues
	Recovery                     // transactions of any size, serializable commits, and dropped objects that can be restored
	Routines                     // functions, triggers, schedules, domains, notifications, text search, and work that follows each group's leader
	Growth                       // added Raft groups, remote segments of topics, and events that leave the state
	Connectors                   // subscriptions, mirrors and webhooks
	Conversions                  // conversions in schema versions, and routines that keep their caller's rows
	next
)

// Latest is the highest version that this release supports.
const Latest = next - 1

// Parse reads a version in decimal.
func Parse(text string) (Version, error) {
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil || Version(n) == None {
		return None, fmt.Errorf("%q is not a feature version", text)
	}
	return Version(n), nil
}

func (v Version) String() string { return strconv.FormatUint(uint64(v), 10) }

// Range is the versions at which a node can work with others. Min is the version of its cluster, as
// far as the node knows it. The zero Range is that of a release without versions.
type Range struct {
	Min Version `json:"min"`
	Max Version `json:"max"`
}

// ParseRange reads what String returns.
func ParseRange(text string) (r Range, err error) {
	low, high, _ := strings.Cut(text, "-")
	if r.Min, err = Parse(low); err == nil {
		r.Max, err = Parse(high)
	}
	if err != nil || r.Min > r.Max {
		return Range{}, fmt.Errorf("%q is not a range of feature versions", text)
	}
	return r, nil
}

func (r Range) String() string { return r.Min.String() + "-" + r.Max.String() }

// Overlaps reports whether nodes with the two ranges can be members of one cluster.
func (r Range) Overlaps(other Range) bool { return r.Min <= other.Max && other.Min <= r.Max }

// TooNewError reports data or a cluster whose version a node does not support.
type TooNewError struct {
	What      string // "the cluster"
	Has       Version
	Supported Version
}

func (e *TooNewError) Error() string {
	if e.Has <= Latest {
		return fmt.Sprintf("%s has feature version %d, but cluster.max_feature_version is %d: raise or remove that setting",
			e.What, e.Has, e.Supported)
	}
	return fmt.Sprintf("%s has feature version %d, but this release supports only versions up to %d: run a newer release",
		e.What, e.Has, Latest)
}
