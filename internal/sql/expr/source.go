package expr

import (
	"regexp"
	"slices"
)

// Source is the text in PostgreSQL's dialect from which a stored expression was translated. It is
// translated again when the type of a column changes. It is immutable.
type Source struct {
	SQL     string   `json:"sql"` // has $1 in place of Columns[0], and so on
	Columns []string `json:"columns,omitempty"`

	// Functions identifies the users' functions on which it depends.
	Functions []string `json:"functions,omitempty"`
	// Called marks a default that has no translation. A statement evaluates SQL instead.
	Called bool `json:"called,omitempty"`

	// The settings of the session that wrote it.
	Zone          string `json:"zone"`
	DateStyle     string `json:"date_style"`
	IntervalStyle string `json:"interval_style"`
}

// Reads reports whether s names a column. s may be nil.
func (s *Source) Reads(column string) bool { return s != nil && slices.Contains(s.Columns, column) }

// NamesZone reports whether s converts a time to a given zone. Its translation does not show that if
// the zone is UTC. s may be nil.
func (s *Source) NamesZone() bool { return s != nil && zoneConversion.MatchString(s.SQL) }

var zoneConversion = regexp.MustCompile(`AT TIME ZONE|\btimezone\(`)

// Renamed returns s with another name for a column. s may be nil.
func (s *Source) Renamed(column, to string) *Source {
	if s.Reads(column) {
		s = new(*s)
		s.Columns = slices.Clone(s.Columns)
		s.Columns[slices.Index(s.Columns, column)] = to
	}
	return s
}

// HasFunctions reports whether s has a text that calls users' functions or is Called. s may be nil.
func (s *Source) HasFunctions() bool {
	return s != nil && s.SQL != "" && (len(s.Functions) > 0 || s.Called)
}
