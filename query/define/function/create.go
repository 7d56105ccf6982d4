package function

import (
	"cmp"
	"context"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/define/rebind"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

func (s definer) create(ctx context.Context, st *pg.CreateFunctionStmt) error {
	o, err := s.NewObject(ctx, catalog.RoutineObject, st.Funcname)
	if err != nil {
		return err
	}
	return s.Edit(ctx, func(d *ddl.Editor) error {
		r := &routinedef.Routine{Object: new(o), Definition: routinedef.Definition{Procedure: st.IsProcedure, Volatility: routinedef.Volatile}}
		r.ID, r.Grantees = d.NewObjectID(o.Name, s.Now), defaultGrantees(d.Catalog, &o)
		if err := s.MayCreateIn(d.Catalog, o.Namespace); err != nil {
			return err
		}
		for _, step := range []func(*routinedef.Routine, *pg.CreateFunctionStmt) error{s.setParams, s.setResult, s.setBody, s.replace} {
			if err := step(r, st); err != nil {
				return err
			}
		}
		s.keepCallerRows(r)
		r.Detail = detailOf(d.Catalog, r)
		if err := rebind.FixTimes(d.Catalog, r, s.Options); err != nil {
			return err
		}
		if err := s.put(ctx, d, r); err != nil {
			return err
		}
		return s.checkBody(ctx, d.Catalog, r)
	})
}

func (s definer) alter(ctx context.Context, st *pg.AlterFunctionStmt) error {
	return s.Edit(ctx, func(d *ddl.Editor) error {
		r, err := s.View().FindRoutine(st.Objtype, st.Func)
		if err != nil {
			return err
		}
		wasDefiner := r.Definer
		r.Object, s.Revokes = new(*r.Object), r.Definer
		if err := cmp.Or(s.Checker().RequireObjectOwner(r.Object), s.setOptions(r, st.Actions)); err != nil {
			return err
		}
		if r.Definer && !wasDefiner {
			s.keepCallerRows(r)
		}
		return s.put(ctx, d, r)
	})
}

// keepCallerRows sets CallerRows where that matters, once all nodes would obey it.
func (s definer) keepCallerRows(r *routinedef.Routine) {
	if !r.Definer && r.Result.Builtin != "trigger" {
		return
	}
	r.CallerRows = s.Writer.Has(feature.Conversions)
	isPerUser := func(t *catalog.Table) bool { return t.Kind == catalog.User }
	if !r.CallerRows && slices.ContainsFunc(s.View().Catalog.Tables(), isPerUser) {
		s.Noticef("%s may mix the rows of users in user tables; define it again when all nodes are upgraded", r.Name)
	}
}

func (s definer) put(ctx context.Context, d *ddl.Editor, r *routinedef.Routine) error {
	if r.Definer && s.Caller.Login.Scope != nil {
		return problem.New(problem.Forbidden, "a limited token cannot define a routine with SECURITY DEFINER").
			WithHint("the routine would have all privileges of its owner")
	}
	r.Detail, r.ActsAsOwner = detailOf(d.Catalog, r), r.Definer
	return s.Put(ctx, d, *r.Object, &r.Definition)
}

// detailOf returns what distinguishes r from its overloads. Callers store it, so it keeps the names that the
// types had when r was created. Other types may have taken these since.
func detailOf(c *catalog.Catalog, r *routinedef.Routine) string {
	detail := r.Printer(c).InputTypes(",")
	if old := c.Objects().ByID(r.ID); old != nil {
		detail = old.Detail
	}
	isTaken := func(o *catalog.Object) bool { return o.ID != r.ID && o.Detail == detail }
	for slices.ContainsFunc(c.Objects().Named(r.Kind, r.Namespace, r.Name), isTaken) {
		detail += "," //nolint:perfsprint // once for each renamed type with that name
	}
	return detail
}

// replace gives r the identity of the existing routine with its input types, if there is one.
func (s definer) replace(r *routinedef.Routine, st *pg.CreateFunctionStmt) error {
	for _, o := range s.View().Catalog.Objects().Named(r.Kind, r.Namespace, r.Name) {
		old, err := routinedef.Decode(o)
		switch {
		case err != nil:
			return err
		case !old.HasInputsOf(r):
			continue
		case !st.Replace:
			return problem.New(problem.DuplicateObject, "function %q already exists with same argument types", r.Name).WithState("42723")
		}
		if err := s.Checker().RequireObjectOwner(o); err != nil {
			return err
		}
		if p := checkReplacement(old, r); p != nil {
			return p.WithHint("Use DROP %s %s first.", strings.ToUpper(old.Noun()), s.View().Signature(old))
		}
		r.ID, r.Owner, r.Grantees, r.Comment, s.Revokes = o.ID, o.Owner, o.Grantees, o.Comment, old.Definer
	}
	return nil
}

// checkReplacement verifies that every call of old remains valid.
func checkReplacement(old, r *routinedef.Routine) *problem.Error {
	sameOutput := func(p, q routinedef.Param) bool { return p.Name == q.Name && old.SameType(p.Type, r, q.Type) }
	switch {
	case old.Procedure != r.Procedure:
		return invalid("cannot change routine kind").WithState(proposal.WrongObjectType)
	case old.Set != r.Set, !old.SameType(old.Result, r, r.Result), r.Result.Builtin == "record" && !slices.EqualFunc(old.Outputs(), r.Outputs(), sameOutput):
		return invalid("cannot change return type of existing function")
	}
	inputs := r.Inputs()
	for i, p := range old.Inputs() {
		if p.Name != "" && p.Name != inputs[i].Name {
			return invalid("cannot change name of input parameter %q", p.Name)
		}
		if p.Default != "" && inputs[i].Default == "" {
			return invalid("cannot remove parameter defaults from existing function")
		}
	}
	return nil
}
