package policy

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// A condition is outdated if it has followed a rename, but the quoted body of a function that it has inlined
// has not. It still has its dependencies, and fails when it is used. A comment marks it, so that dumps keep that.
const (
	outdatedBegin = "/* kalam:outdated "
	outdatedEnd   = " */ "
)

var errOutdated = problem.New(problem.WrongState, "it calls a function whose body has a name from before a rename").
	WithHint("correct the function with CREATE OR REPLACE FUNCTION")

// Outdate marks a translated condition. names is the result of Names from before the rename.
func Outdate(condition, names string) string {
	return strings.Replace(condition, Translated, Translated+outdatedBegin+names+outdatedEnd, 1)
}

// OutdatedNames returns the argument of Outdate, and reports whether a condition is outdated.
func OutdatedNames(condition string) (names string, outdated bool) {
	_, rest, outdated := strings.Cut(condition, Translated+outdatedBegin)
	names, _, _ = strings.Cut(rest, outdatedEnd)
	return names, outdated
}

// IsOutdated reports whether p has an outdated condition.
func IsOutdated(p *rights.Policy) bool {
	_, outdated := OutdatedNames(p.Using + p.Check)
	return outdated
}

// Names returns a digest of the names of the tables and columns that a condition of p uses, or "" if it is invalid.
func Names(c *catalog.Catalog, p *rights.Policy, condition string) string {
	read, err := planOf(c, c.TableByID(p.Table), p.Schema, condition, true)
	if err != nil {
		return ""
	}
	var names []string
	for _, u := range read.uses(p) {
		if t := c.TableByID(u.table); !u.free {
			names = append(names, sqlquote.Qualified(t.Namespace, t.Name)+u.column)
		}
	}
	slices.Sort(names)
	digest := sha256.Sum256([]byte(strings.Join(names, "\x00")))
	return hex.EncodeToString(digest[:])
}
