package dump

import "kalamlog.dev/kalam/internal/sql/expr"

// Sources reads the sources of translated expressions. Package pgsql, which imports this one, has both functions.
type Sources struct {
	Text    func(*expr.Source) string
	Inlined func(stored string) (source, functions string)
}

// written returns an expression that calls users' functions as its author wrote it, and otherwise "". A
// complete script keeps the stored form, which depends on neither the order of statements nor settings.
func (s *Script) written(source *expr.Source) string {
	if s.complete || s.Sources == nil || !source.HasFunctions() || source.SQL == "" {
		return ""
	}
	return s.Sources.Text(source)
}

// writtenCondition is like written for a condition of a policy.
func (s *Script) writtenCondition(stored string) string {
	if s.Sources == nil {
		return ""
	}
	source, functions := s.Sources.Inlined(stored)
	return s.written(&expr.Source{SQL: source, Functions: []string{functions}})
}
