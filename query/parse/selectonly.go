package parse

import (
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
)

// ExplainSelectOnly explains the error for something that a SELECT supports, but an expression at
// this place does not. It adds the position in the statement's text.
func ExplainSelectOnly(place expr.Place, text string, err error) error {
	explained := place.Explain(err)
	var l *funckind.SelectOnly
	if p := problem.As(explained); p != nil && p.Position == 0 && errors.As(err, &l) && l.Name != "" {
		return p.At(Locate(text, l.Name))
	}
	return explained
}
