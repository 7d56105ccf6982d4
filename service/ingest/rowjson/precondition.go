package rowjson

import (
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/mutation"
)

// VersionMember is the member of a row that holds its precondition. It cannot clash with a column,
// because column names do not begin with an underscore.
const VersionMember = "_version"

// Precondition is a condition that a row must satisfy before it is written. It comes from If-Match
// or If-None-Match for a single row, or from the _version member of each row.
type Precondition struct {
	Version int64 // the expected version, or mutation.AnyVersion
	Exists  bool  // If-Match: *, "_version": "*"
	Absent  bool  // If-None-Match: *, "_version": null
}

// AnyRow returns the precondition that always holds.
func AnyRow() Precondition { return Precondition{Version: mutation.AnyVersion} }

// Given reports whether p imposes any condition.
func (p Precondition) Given() bool { return p.Version >= 0 || p.Exists || p.Absent }

// ParsePrecondition parses the precondition of a whole request. match is the expected version or
// "*" if the row must exist. noneMatch is "*" if the row must not exist. Either may be empty.
func ParsePrecondition(match, noneMatch string, mode Mode) (Precondition, error) {
	p := AnyRow()
	match, noneMatch = strings.TrimSpace(match), strings.TrimSpace(noneMatch)
	switch {
	case match != "" && noneMatch != "":
		return p, problem.New(problem.BadRequest, "If-Match and If-None-Match exclude each other")
	case noneMatch == "*":
		p.Absent = true
	case noneMatch != "":
		return p, problem.New(problem.BadRequest, "If-None-Match of a write is *").WithHint("it says that the key must not exist")
	case match != "" && !p.match(match):
		return p, problem.New(problem.BadRequest, "If-Match is a row's version or *").
			WithHint("the ETag of a point read is the version that If-Match expects")
	}
	return p, p.check(mode)
}

// parseVersionMember reads the value of a row's _version.
func parseVersionMember(raw []byte, mode Mode) (Precondition, error) {
	p := AnyRow()
	if string(raw) == "null" {
		p.Absent = true
	} else if !p.match(string(raw)) {
		return p, problem.New(problem.InvalidValue, "%s is a row's version, \"*\" or null, not %s", VersionMember, jsontext.Shortened(raw)).
			WithHint("a version says what the row must be at, \"*\" that it must exist, null that it must not")
	}
	return p, p.check(mode)
}

// match parses a version or *, with or without quotes, and reports whether s is valid.
func (p *Precondition) match(s string) bool {
	s = strings.Trim(s, `"`)
	if s == "*" {
		p.Exists = true
		return true
	}
	v, err := strconv.ParseUint(s, 10, 63)
	if err != nil {
		return false
	}
	p.Version = int64(v)
	return true
}

// check rejects a precondition under which the mode could never write a row.
func (p Precondition) check(mode Mode) error {
	if (p.Version >= 0 || p.Exists) && mode == Insert {
		return problem.New(problem.BadRequest, "a version asks for a row that exists, mode insert for one that does not").
			WithHint("use mode=upsert or mode=patch")
	}
	if p.Absent && (mode == Patch || mode == Delete) {
		return problem.New(problem.BadRequest, "the precondition requires a new row, but mode %s requires an existing one", mode)
	}
	return nil
}
