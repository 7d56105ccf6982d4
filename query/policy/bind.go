package policy

import (
	"context"
	"errors"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/parse"
)

// binding is the work of one For.
type binding struct {
	*Engine
	ctx     context.Context //nolint:containedctx // a binding lives as long as its call
	view    *materializer.View
	catalog *catalog.Catalog // of the view
	caller  *identity.Caller
	now     int64
	policy  *rights.Policy // the one that is being bound
	sets    []Set
	known   []Set // the first ones, if they were read already
	values  int   // in sets
	queries int   // subqueries that were begun
	depth   int   // subqueries that were begun and are not finished
	voided  int   // policies that were void

	looksUp  bool  // subqueries may become lookups
	previous []Set // of an earlier binding of the same policies
	timing
}

// bind works out what the policies of a table leave to a caller, as of one moment. old is what they
// left earlier, or nil.
func (e *Engine) bind(ctx context.Context, caller *identity.Caller, table log.TableID, a identity.Access, now int64, old *Bound) (*Bound, error) {
	b, err := e.bindCommitted(ctx, caller, table, a, now, old)
	if errors.Is(err, errNeedsValues) {
		if b, err = e.Complete().bindCommitted(ctx, caller, table, a, now, nil); err == nil {
			b.needsValues = true
		}
	}
	return b, err
}

// tryBind is like bind, but may fail with errNeedsValues.
func (e *Engine) tryBind(ctx context.Context, caller *identity.Caller, table log.TableID, a identity.Access, now int64, old *Bound) (*Bound, error) {
	v, err := e.state.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	b := &binding{Engine: e, ctx: ctx, view: v, catalog: v.Catalog(), caller: caller, now: now}
	if c := e.newestCatalog(); c.IsPrivate() {
		b.catalog = c
	}
	if e.past != nil && e.isolation == nil {
		b.catalog = b.catalog.WithRights(e.past.Rights)
	}
	t := b.catalog.TableByID(table)
	if t == nil {
		gone := problem.New(problem.UnknownTable, "the table does not exist any more")
		if next := b.catalog.TableOrSuccessor(table); next != nil && next.IsMaterialized() {
			return nil, gone.Because(restart.ErrCatalogChanged)
		}
		return nil, gone
	}
	out := &Bound{table: t, version: b.catalog.GeneralVersion()}
	if !authorize.For(b.catalog, e.subject(caller)).HasPoliciesFor(t) {
		return out, nil
	}
	renewable := old != nil && old.version == out.version
	if renewable {
		b.previous, out.needsValues = old.Sets, old.needsValues
	}
	b.looksUp = !e.complete && !out.needsValues
	// At another time, the results of steady subqueries are still reused.
	if renewable && e.changes == nil && (old.holdsAt(now) || !old.unsteady) && b.renew(old) && old.holdsAt(now) {
		*out = *old
		out.Sets = b.known
		return out, nil
	}
	var using, check, moving []expr.Node
	for _, one := range []identity.Access{identity.Insert, identity.Update, identity.Delete, identity.Select} {
		if a&one == 0 {
			continue
		}
		c, err := b.command(t, one)
		if err != nil {
			return nil, err
		}
		using, check, moving = append(using, b.withOwner(t, c.using)), append(check, c.check), append(moving, c.moving)
	}
	out.Limited, out.Sets, out.values, out.Voided = true, b.sets, b.values, b.voided > 0
	out.Using, out.Check = all(using), all(check)
	if out.timing = b.timing; out.ReadsTime() {
		out.moving = all(moving)
	}
	out.paths = &boundPaths{catalog: b.catalog, user: caller.RowOwner()}
	if out.using, err = expr.CompileWhere(out.Using, t.Fields()); err != nil {
		return nil, err
	}
	out.check, err = expr.CompileWhere(out.Check, t.Fields())
	return out, err
}

// withOwner replaces the column _user of a user table by the caller, who sees no other rows. A query
// may read the table without that column, and DuckDB would then look for the name in the query.
func (b *binding) withOwner(t *catalog.Table, n expr.Node) expr.Node {
	if t.Kind != catalog.User {
		return n
	}
	return safe(t, expr.Rewrite(n, func(n expr.Node) expr.Node {
		if c, ok := n.(expr.Column); ok && strings.EqualFold(c.Name, catalog.UserColumn) {
			return expr.Cast{X: expr.Literal{Value: datum.TextOf(b.caller.RowOwner())}, Type: datum.Type{Kind: datum.Text}}
		}
		return n
	}))
}

// conditions are the fields of a Bound for one right.
type conditions struct{ using, check, moving expr.Node }

// command joins the policies for one right: one permissive policy and all restrictive ones must
// hold. The new rows of a statement that reads must be visible too, so what Select checks is its
// Using.
func (b *binding) command(t *catalog.Table, a identity.Access) (conditions, error) {
	defer func(outer *rights.Policy) { b.policy = outer }(b.policy)
	policies, _ := authorize.For(b.catalog, b.subject(b.caller)).PoliciesFor(t, a)
	var using, check, moving combination
	for _, p := range policies {
		b.policy = p
		u, c, err := b.unlessVoid(t, p)
		if err != nil {
			return conditions{}, explain(err, t, p)
		}
		moving.add(p, u)
		if u = safe(t, b.fixTime(t, u)); a == identity.Select {
			c = u
		} else {
			c = safe(t, b.fixTime(t, c))
		}
		using.add(p, u)
		check.add(p, c)
	}
	return conditions{using.join(), check.join(), moving.join()}, nil
}

// combination has one condition of each of some policies.
type combination struct{ permissive, restrictive []expr.Node }

func (c *combination) add(p *rights.Policy, n expr.Node) {
	if p.Restrictive {
		c.restrictive = append(c.restrictive, n)
	} else {
		c.permissive = append(c.permissive, n)
	}
}

func (c *combination) join() expr.Node { return all(append(c.restrictive, some(c.permissive))) }

// explain says which policy an error is about.
func explain(err error, t *catalog.Table, p *rights.Policy) error {
	q := problem.As(err)
	if q == nil || errors.Is(err, errTooManyQueries) || q.Code == problem.UnknownSetting {
		return err
	}
	return problem.New(q.Code, "policy %q of %s: %s", p.Name, t.QualifiedName(), q.Message).WithHint("%s", q.Hint).Because(err)
}

// one binds one policy. A missing condition has no effect: a permissive policy then adds no row, and
// a restrictive one removes none.
func (b *binding) one(t *catalog.Table, p *rights.Policy) (using, check expr.Node, err error) {
	read, err := b.parsedIn(b.catalog, p)
	if err != nil {
		return nil, nil, err
	}
	if p.Using == "" {
		using = truth(p.Restrictive)
	} else if using, err = b.condition(t, read.using.condition, false); err != nil {
		return nil, nil, err
	}
	if p.Check == "" {
		return using, using, nil
	}
	check, err = b.condition(t, read.check.condition, false)
	return using, check, err
}

// parsedIn returns the conditions of a policy of c.
func (e *Engine) parsedIn(c *catalog.Catalog, p *rights.Policy) (*parsed, error) {
	if c.IsPrivate() {
		return read(c, p)
	}
	e.mu.RLock()
	known, current := e.parsed[p], e.version == c.GeneralVersion()
	e.mu.RUnlock()
	if known != nil && current {
		return known, nil
	}
	read, err := read(c, p)
	if err != nil {
		return nil, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.begin(c.GeneralVersion())
	if e.version == c.GeneralVersion() {
		e.parsed[p] = read
	}
	return read, nil
}

// condition binds a condition over the rows of t. Its result is true, not nil, if there is none.
// strict says that it is the WHERE of a strict subquery. Calls of the clock remain; see fixTime.
func (b *binding) condition(t *catalog.Table, c condition, strict bool) (expr.Node, error) {
	if c.Node == nil {
		return truth(true), nil
	}
	var failed, unset error // the call for a setting that is not set remains, because CASE may guard it
	out := expr.Rewrite(c.Node, func(n expr.Node) expr.Node {
		if cast, ok := n.(expr.Cast); ok && !strict {
			return possible(t, cast)
		}
		if b, ok := n.(expr.Binary); ok {
			return unknownOfNullList(b)
		}
		if choice, ok := n.(expr.Case); ok && failed == nil && unset != nil {
			return withoutDeadBranches(t, choice)
		}
		call, ok := n.(expr.Call)
		switch {
		case !ok || failed != nil || unset != nil && slices.ContainsFunc(call.Args, readsSetting):
		case call.Name == parse.AmongCall:
			call.Args = b.fixTimes(t, call.Args)
			n, failed = among(t, call, false)
		case call.Name == memberCall:
			i := memberOf(call)
			m := c.Members[i]
			n, failed = b.member(t, m, call.Args[1:], strict || m.Scalar || !onlyAddsRows(c.Node, i))
		default:
			if v, ok, err := b.callerValue(call); problem.Is(err, problem.UnknownSetting) {
				unset = err
			} else if ok || err != nil {
				n, failed = v, err
			}
		}
		return n
	})
	switch {
	case failed != nil || !readsSetting(c.Node):
		return out, failed
	case unset != nil && readsSetting(out):
		return nil, unset
	}
	return simplified(t, out)
}

// memberOf returns the index of the subquery for which a memberCall stands.
func memberOf(call expr.Call) int64 {
	return call.Args[0].(expr.Literal).Value.Int() //nolint:forcetypeassert // expand makes it
}

// onlyAddsRows reports whether subquery i is joined to the condition n by AND and OR alone. A row
// that such a subquery misses cannot make the condition true.
func onlyAddsRows(n expr.Node, i int64) bool {
	if b, ok := n.(expr.Binary); ok && (b.Op == "AND" || b.Op == "OR") {
		return onlyAddsRows(b.L, i) || onlyAddsRows(b.R, i)
	}
	call, ok := n.(expr.Call)
	return ok && call.Name == memberCall && memberOf(call) == i
}

// possible returns the cast of a claim that has no value of the type as NULL.
func possible(t *catalog.Table, n expr.Cast) expr.Node {
	if _, constant := n.X.(expr.Literal); !constant {
		return n
	}
	p, err := expr.Compile(n, t.Fields()) // the fields resolve the name of an enum
	if err == nil {
		_, err = p.Eval(datum.Values(nil))
	}
	if err != nil {
		n.X = expr.Literal{}
	}
	return n
}

// unknownOfNullList makes x = ANY (list) and its relatives NULL if the list is, as in PostgreSQL.
// DuckDB takes such a list for an empty one, so that x <> ALL (list) would show the row.
func unknownOfNullList(n expr.Binary) expr.Node {
	if !strings.HasSuffix(n.Op, " ANY") && !strings.HasSuffix(n.Op, " ALL") {
		return n
	}
	return expr.Case{Whens: []expr.When{{Cond: expr.Unary{Op: "IS NOT NULL", X: n.R}, Then: n}}}
}

func truth(b bool) expr.Node { return expr.Literal{Value: datum.BoolOf(b)} }

func isTruth(n expr.Node, b bool) bool {
	l, ok := n.(expr.Literal)
	return ok && l.Value.Kind() == datum.Bool && l.Value.Bool() == b
}

// all joins conditions with AND, some with OR. There may be none.
func all(ns []expr.Node) expr.Node  { return join("AND", true, ns) }
func some(ns []expr.Node) expr.Node { return join("OR", false, ns) }

// join leaves out what does not matter beside the others: neutral, and everything beside its
// opposite.
func join(op string, neutral bool, ns []expr.Node) expr.Node {
	var kept []expr.Node
	for _, n := range ns {
		switch {
		case isTruth(n, neutral):
		case isTruth(n, !neutral):
			return n
		default:
			kept = append(kept, n)
		}
	}
	return balanced(op, neutral, kept)
}

func balanced(op string, neutral bool, ns []expr.Node) expr.Node {
	switch len(ns) {
	case 0:
		return truth(neutral)
	case 1:
		return ns[0]
	}
	half := len(ns) / 2
	return expr.Binary{Op: op, L: balanced(op, neutral, ns[:half]), R: balanced(op, neutral, ns[half:])}
}
