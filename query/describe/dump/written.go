package dump

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
)

// Sources reads the sources of translated expressions. Package pgsql, which imports this one, has both functions.
type Sources struct {
	Text    func(*expr.Source) string
	Inlined func(stored string) (source, functions string)
}

// written returns an expression that calls users' functions as its author wrote it, and otherwise "". A
// complete script keeps the stored form, which depends on neither the order of statements nor settings.
func (s *Script) written(source *expr.Source) string {
	if s.complete || s.Sources == nil || !source.HasFunctions() || lacksText(source) {
		return ""
	}
	return s.Sources.Text(source)
}

// lacksText reports whether a source has no text that Kalam's dialect accepts.
func lacksText(source *expr.Source) bool { return source.SQL == "" || source.Reads(parse.WholeRow) }

// writtenCondition is like written for a condition of a policy.
func (s *Script) writtenCondition(stored string) string {
	if s.Sources == nil {
		return ""
	}
	source, functions := s.Sources.Inlined(stored)
	if strings.HasSuffix(functions, "-- "+parse.WholeRow) { // it calls no function
		return ""
	}
	return s.written(&expr.Source{SQL: source, Functions: []string{functions}})
}

// spelling prints an expression of an index, given its stored form and its source.
type spelling func(stored string, source *expr.Source) string

func asStored(stored string, _ *expr.Source) string { return stored }

// spellingOf chooses one spelling for all expressions of k, because a statement has one dialect.
func (s *Script) spellingOf(k *catalog.Key) spelling {
	calls := func(p catalog.KeyPart) bool { return k.SourceOf(p.Expr).HasFunctions() }
	switch {
	case !k.SourceOf(k.Where).HasFunctions() && !slices.ContainsFunc(k.Parts, calls):
		return asStored
	case s.complete || s.Sources == nil || slices.ContainsFunc(k.Sources, lacksText):
		return withSource
	}
	return func(_ string, source *expr.Source) string { return s.Sources.Text(source) }
}
