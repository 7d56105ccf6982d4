// Package callsite keeps the definitions that call a function consistent with it: views, policies,
// checks, defaults, generated columns and indexes. The caller must own those that change.
package callsite

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/object"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/define/rebind"
	"kalamlog.dev/kalam/query/routine/callback"
	"kalamlog.dev/kalam/query/routine/routinedef"
	"kalamlog.dev/kalam/query/write"
)

// Rebind makes the dependents of a catalog follow a change in the transaction of a statement.
type Rebind func(ctx context.Context, s *proposal.Definition, before *catalog.Catalog, change rebind.Change) error

// Kind returns the hook for the changes of functions.
func Kind(follow Rebind) object.Kind {
	return object.Kind{OnChange: func(_ context.Context, s *object.Statement, d *ddl.Editor, c object.Change) error {
		if c.Old.Kind != catalog.RoutineObject {
			return nil
		}
		function, before := callback.RoutineOf(c.Old).String(), s.Catalog(s.Materializer)
		callers, err := affected(s, d.Catalog, function, c)
		switch {
		case err != nil || len(callers) == 0:
			return err
		case s.Transaction() == nil:
			return write.ErrNeedsTransaction
		case c.New == nil:
			dropAll(s, callers)
			return nil
		}
		s.Revokes = s.Revokes || slices.ContainsFunc(callers, func(d rebind.Dependent) bool { return d.Kind == rebind.Policy })
		s.Then = append(s.Then, func(ctx context.Context) error {
			return follow(ctx, s.Definition, before, rebind.Change{Function: function})
		})
		return nil
	}}
}

// affected returns the definitions that must be dropped or bound again, or an error if one prevents the change.
func affected(s *object.Statement, in *catalog.Catalog, function string, c object.Change) (all []rebind.Dependent, _ error) {
	verb, unchanged := "", false
	switch {
	case c.New == nil && !c.Cascade:
		verb = "drop"
	case c.New == nil:
	case !callback.RoutineOf(c.Old).Names(c.New):
		verb = "rename"
	case meaningOf(c.Old) == meaningOf(c.New):
		unchanged = true
	}
	for _, d := range rebind.All(in) {
		if !d.Calls(function) || verb == "" && c.New != nil && !d.Inlines() {
			continue
		}
		owned := authorize.For(in, s.Caller).RequireOwner(d.Object()) == nil
		if unchanged && (!owned || !d.IsOutdated()) {
			continue
		}
		refusal := problem.New(problem.DependentObjects, "cannot %s function %s because other objects depend on it", verb, c.Old.Name)
		switch {
		case verb != "" && owned:
			return nil, refusal.WithHint("drop %s first", d)
		case verb != "":
			return nil, refusal
		case !owned:
			return nil, problem.New(problem.Forbidden, "a definition of another owner depends on function %s", c.Old.Name)
		}
		all = append(all, d)
	}
	return all, nil
}

// dropAll drops definitions after the statement. Several functions of it may have the same callers.
func dropAll(s *object.Statement, all []rebind.Dependent) {
	for _, d := range all {
		notice := "drop cascades to " + d.String()
		if !slices.Contains(s.Summary.Notices, notice) {
			s.Noticef("%s", notice)
		}
		s.Then = append(s.Then, func(ctx context.Context) error { return s.Run(ctx, dropOf(d), new(result.Buffer)) })
	}
}

func dropOf(d rebind.Dependent) string {
	if d.Kind == rebind.View {
		return "DROP " + strings.ToUpper(d.View.Noun()) + " IF EXISTS " + sqlquote.Qualified(d.View.Namespace, d.Name) + " CASCADE"
	}
	table, name := sqlquote.Qualified(d.Table.Namespace, d.Table.Name), sqlquote.Ident(d.Name)
	switch d.Kind {
	case rebind.Policy:
		return "DROP POLICY IF EXISTS " + name + " ON " + table
	case rebind.Check:
		return "ALTER TABLE " + table + " DROP CONSTRAINT IF EXISTS " + name
	case rebind.Generated:
		return "ALTER TABLE " + table + " DROP COLUMN IF EXISTS " + name + " CASCADE"
	case rebind.Default:
		return "ALTER TABLE " + table + " ALTER COLUMN " + name + " DROP DEFAULT"
	case rebind.Index, rebind.Key, rebind.View:
	}
	return "DROP INDEX IF EXISTS " + sqlquote.Qualified(d.Table.Namespace, d.Name)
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
