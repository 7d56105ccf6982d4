package log

import (
	"errors"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
)

// elsewhereError is the cause of the errors from Elsewhere.
type elsewhereError struct{ groups GroupSet }

func (e elsewhereError) Error() string {
	return fmt.Sprintf("log: this node does not serve %s", e.groups)
}

// Elsewhere returns the error for work that needs rows of groups which this node does not serve. The
// interfaces forward such a request to one of Placement.NodesWith, so a client sees the error only if
// that fails.
func Elsewhere(groups GroupSet) *problem.Error {
	return problem.New(problem.Overloaded, "this node does not have %s", groups).NothingWritten().
		WithHint(`retry, or ask another node; "kalam cluster status" shows the nodes of each group`).Because(elsewhereError{groups})
}

// GroupsElsewhere returns the groups that were passed to Elsewhere, if err is derived from its result.
func GroupsElsewhere(err error) (GroupSet, bool) {
	e, ok := errors.AsType[elsewhereError](err)
	return e.groups, ok
}
