package proposal

import (
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
)

// WithState gives an error a more specific SQLSTATE in PostgreSQL's dialect.
func (s *Definition) WithState(err error, state string) error {
	if p := problem.As(err); p != nil && s.Translated {
		return p.WithState(state)
	}
	return err
}

// SQLSTATEs for WithState.
const (
	UndefinedObject = "42704"
	DuplicateObject = "42710"
	WrongObjectType = "42809"
)

// IsUnknownTable reports whether IF EXISTS applies to err.
func IsUnknownTable(err error) bool {
	return problem.Is(err, problem.UnknownTable) || problem.Is(err, problem.UnknownNamespace)
}

// ErrWrongDrop returns the error for a DROP that names another kind of object than t.
func ErrWrongDrop(t *catalog.Table) error {
	return problem.New(problem.Unsupported, "%s is a %s", t.QualifiedName(), t.Noun()).WithHint("use DROP %s", strings.ToUpper(t.Noun()))
}
