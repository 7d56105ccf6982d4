package pgsource

import (
	"slices"
	"strconv"
	"strings"
)

// snapshot tells which transactions a snapshot of the source shows.
type snapshot struct {
	Next uint32   `json:"next"` // the first one after those that have ended
	Open []uint32 `json:"open"`
}

// parseSnapshot reads the text of pg_current_snapshot, without the epochs of the IDs.
func parseSnapshot(text string) (s snapshot) {
	for i, field := range strings.FieldsFunc(text, func(r rune) bool { return r == ':' || r == ',' }) {
		switch id, _ := strconv.ParseUint(field, 10, 64); { // the source has printed it
		case i == 1:
			s.Next = uint32(id)
		case i > 1:
			s.Open = append(s.Open, uint32(id))
		}
	}
	return s
}

// shows reports whether s shows a recent transaction that has committed.
func (s *snapshot) shows(xid uint32) bool {
	return precedes(xid, s.Next) && !slices.Contains(s.Open, xid)
}

// precedes compares two IDs of transactions, which wrap around.
func precedes(a, b uint32) bool { return int32(a-b) < 0 }

// moment is the state of the source that a description shows.
type moment struct {
	Snapshot snapshot `json:"snapshot"`
	Xid      uint32   `json:"xid,omitempty"` // the transaction that has made it, whose changes it shows too; 0 for a survey
}

// follows reports whether m shows all that an earlier moment shows.
func (m *moment) follows(earlier *moment) bool {
	if earlier.Snapshot.Next == 0 {
		return true
	}
	return !precedes(m.Snapshot.Next, earlier.Snapshot.Next) && !slices.ContainsFunc(m.Snapshot.Open, earlier.Snapshot.shows) &&
		(earlier.Xid == 0 || earlier.Xid == m.Xid || m.Snapshot.shows(earlier.Xid))
}
