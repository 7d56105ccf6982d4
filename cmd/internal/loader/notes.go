package loader

import (
	"errors"
	"fmt"
	"strings"

	"kalamlog.dev/kalam/internal/format/charset"
	"kalamlog.dev/kalam/internal/problem"
)

// notes tell the user what was decided and what was skipped.
type notes []string

func (n *notes) add(format string, args ...any) { *n = append(*n, fmt.Sprintf(format, args...)) }

// tally counts lines of one kind and remembers the first.
type tally struct {
	count int
	line  int64
	text  string
}

func (t *tally) add(r *record) {
	if t.count++; t.count == 1 {
		t.line, t.text = r.line, r.String()
	}
}

// tally adds a note about the counted lines, if there are any.
func (n *notes) tally(t *tally, what string) {
	switch {
	case t.count == 1:
		n.add("%s: line %d, %q", what, t.line, shortened(t.text))
	case t.count > 1:
		n.add("%s: %s lines, the first is line %d, %q", what, grouped(int64(t.count)), t.line, shortened(t.text))
	}
}

func shortened(text string) string {
	if short := cut(text, 60); short != text {
		return short + "..."
	}
	return text
}

// optionsAsFlags rewrites hints that name query parameters.
var optionsAsFlags = strings.NewReplacer("quote=", "--quote ", "spaces=", "--spaces ", "decimal=", "--decimal ", "dates=", "--dates ", "epoch=", "--epoch ")

// explain returns an error whose text includes the hint of a problem.
func explain(err error) error {
	p := problem.As(err)
	switch {
	case p == nil:
		return err
	case errors.Is(err, charset.ErrCharacter):
		return errors.New(p.Message + "\nhint: --encoding names the one in which it was saved, such as cp850, windows-1250 or shift_jis")
	case p.Hint == "":
		return errors.New(p.Message)
	}
	return errors.New(p.Message + "\nhint: " + optionsAsFlags.Replace(p.Hint))
}

// invalid returns the problem of a row or value that the loader refuses.
func invalid(format string, args ...any) *problem.Error {
	return problem.New(problem.InvalidValue, format, args...)
}
