// Package callsite keeps the definitions that call a function consistent with it: views, policies,
// checks, defaults, generated columns and indexes. It changes them with ordinary statements, so the
// caller needs the same privileges as for those.
package callsite

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/define/object"
	"kalamlog.dev/kalam/query/routine/callback"
	"kalamlog.dev/kalam/query/routine/routinedef"
	"kalamlog.dev/kalam/query/write"
)

// Kind returns the hook for the changes of functions.
func Kind() object.Kind { return object.Kind{OnChange: onChange} }

// site is a definition that calls a function.
type site struct {
	name   string
	owner  string // of its table, who has written its source and must gain no privilege from a renewal
	owned  bool   // the caller may change it
	drop   string // a statement
	renew  string // the statement that inlines the function again; empty if it is not inlined
	stores bool   // it has stored results of the function
}

func onChange(_ context.Context, s *object.Statement, d *ddl.Editor, c object.Change) error {
	if c.Old.Kind != catalog.RoutineObject {
		return nil
	}
	f := finder{catalog: d.Catalog, rights: authorize.For(d.Catalog, s.Caller), function: callback.RoutineOf(c.Old).String()}
	for _, at := range f.find() {
		sql, err := at.follow(c)
		next := object.Sequel{SQL: sql}
		if c.New != nil {
			next.Owner = at.owner
		}
		switch {
		case err != nil:
			return err
		case sql == "" || slices.Contains(s.Then, next):
			continue
		case !at.owned:
			return problem.New(problem.Forbidden, "a definition of another owner depends on function %s", c.Old.Name)
		case write.TransactionOf(s.Call) == nil:
			return write.ErrNeedsTransaction
		case c.New == nil:
			s.Noticef("drop cascades to %s", at.name)
		}
		s.Then = append(s.Then, next)
	}
	return nil
}

// follow returns the statement that a change requires, if any.
func (at site) follow(c object.Change) (string, error) {
	verb := "drop"
	switch {
	case c.New == nil && c.Cascade:
		return at.drop, nil
	case c.New == nil:
	case !callback.RoutineOf(c.Old).Names(c.New):
		verb = "rename"
	case meaningOf(c.Old) == meaningOf(c.New):
		return "", nil
	case !at.stores:
		return at.renew, nil
	default:
		verb = "change"
	}
	p := problem.New(problem.DependentObjects, "cannot %s function %s because other objects depend on it", verb, c.Old.Name)
	if at.owned {
		p = p.WithHint("drop %s first", at.name)
	}
	return "", p
}

// meaningOf returns what the inlined form of a function depends on.
func meaningOf(o *catalog.Object) string {
	r, err := routinedef.Decode(o)
	if err != nil {
		return ""
	}
	parts := []any{r.Language, strings.TrimSpace(r.Body), r.Strict, r.Settings}
	for _, p := range r.Params {
		parts = append(parts, p.Default)
	}
	if r.Definer {
		parts = append(parts, r.Owner, r.CallerRows)
	}
	return fmt.Sprintln(parts...)
}
