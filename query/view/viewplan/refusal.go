package viewplan

import (
	"errors"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/funckind"
)

// refusal is the reason why a query cannot be planned.
type refusal string

func refuse(format string, args ...any) { panic(refusal(fmt.Sprintf(format, args...))) }

// refuseCall refuses a function, whose name is the argument of format and the subject of the error.
func refuseCall(format, name string) { panic(refusal(fmt.Sprintf(format, name)).problem().About(name)) }

func (r refusal) problem() *problem.Error {
	return problem.New(problem.Unsupported, "the query cannot be maintained incrementally: %s", r)
}

// check refuses the query after an error. The Subject names the function at fault, if that is known.
func check(err error) {
	if p := problem.As(err); p != nil {
		panic(refusal(p.Message).problem().About(subjectOf(err)))
	} else if err != nil {
		refuse("%s", err)
	}
}

func refuseOption(hint, format string, args ...any) {
	panic(problem.New(problem.InvalidDefinition, format, args...).WithHint("%s", hint))
}

func subjectOf(err error) string {
	if lack, ok := errors.AsType[*funckind.SelectOnly](err); ok && lack.Name != "" {
		return lack.Name
	}
	if p := problem.As(err); p != nil {
		return p.Subject
	}
	return ""
}
