package read

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read/access"
)

// boundPolicies holds the row policies of a query's tables, bound to the caller. It omits a table
// if the caller can see all of its rows or, in a user table, all of the caller's own rows.
type boundPolicies map[policyKey]*policy.Bound

// policyKey identifies a table and the user whose policies on it are bound.
type policyKey struct {
	table log.TableID
	owner string // of a view that reads the table; empty: the caller
}

// bindPolicies binds the policies of a plan's tables to the caller. These are the caller's own
// policies and those of the owners of the views that read the tables.
func (e *Engine) bindPolicies(ctx context.Context, c *call.Call, p *Plan, changes *access.Pending) (boundPolicies, error) {
	var s boundPolicies
	bind := func(policies *policy.Engine, t *catalog.Table, owner string) error {
		b, err := policies.For(ctx, c.Caller, t, identity.Select, c.Now)
		if err == nil && b.Limited {
			if s == nil {
				s = boundPolicies{}
			}
			s[policyKey{t.ID, owner}] = &b
			return b.CheckNames(t)
		}
		return err
	}
	policies := e.Policies.In(changes).Under(c.Isolation).Complete()
	for _, t := range p.Tables {
		if err := bind(policies, t, ""); err != nil {
			return nil, err
		}
	}
	for _, r := range p.readings {
		if r.table == nil || r.within == nil {
			continue
		}
		if err := bind(policies.Through(r.within), r.table, r.within.Owner); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// condition returns the condition that the policies impose on a scan, or nil if none apply.
func (s boundPolicies) condition(of scan) (using expr.Node) {
	if b := s[policyKey{table: of.table.ID}]; b != nil {
		using = b.Using
	}
	if v := of.reads.within; v != nil && !v.Invoker {
		if b := s[policyKey{of.table.ID, v.Owner}]; b != nil {
			using = both(using, b.Using)
		}
	}
	return using
}

// convertedColumns returns the converted columns of t that the policies read. A past row in which one of
// them has an unknown value is hidden.
func (s boundPolicies) convertedColumns(t *catalog.Table) (places []int) {
	for key, b := range s {
		if key.table == t.ID {
			places = append(places, t.Schema().ConvertedIn(b.Using)...)
		}
	}
	return places
}

func (e *Engine) isCurrent(s boundPolicies) bool {
	for _, b := range s {
		if !e.Policies.Current(b) {
			return false
		}
	}
	return true
}

// snapshot is a duck.Snapshot with the policies that determine which rows the caller can see.
type snapshot struct {
	*duck.Snapshot
	policies boundPolicies
	catalog  *catalog.Catalog           // holds the caller's privileges
	state    *materializer.Materializer // nil if indexes must not be used
	shared   bool                       // pivot queries also read its views

	sets map[expr.ProbeSet]string // see tableOf
}

// maxReopens is the maximum number of times that a snapshot is reopened because a table that the
// policies read has changed. After that, the policies are bound once more and are newer than the
// rows.
const maxReopens = 3

// openWithPolicies opens a snapshot and binds the policies as of the same moment.
func (e *Engine) openWithPolicies(ctx context.Context, c *call.Call, p *Plan, changes *access.Pending, open func(boundPolicies) (*duck.Snapshot, error)) (*snapshot, error) {
	for attempt := 0; ; attempt++ {
		s, err := e.bindPolicies(ctx, c, p, changes)
		if err != nil {
			return nil, err
		}
		snap, err := open(s)
		if err != nil {
			return nil, err
		}
		if c.Isolation != nil || e.isCurrent(s) {
			return &snapshot{Snapshot: snap, policies: s, catalog: c.Catalog(e.Materializer)}, nil
		}
		if attempt == maxReopens {
			if s, err = e.bindPolicies(ctx, c, p, changes); err != nil {
				snap.Close()
				return nil, err
			}
			return &snapshot{Snapshot: snap, policies: s, catalog: c.Catalog(e.Materializer)}, nil
		}
		snap.Close()
	}
}

// hidesOtherUsers reports whether t is a user table of which the caller sees only its own rows.
func hidesOtherUsers(c *call.Call, t *catalog.Table) bool {
	return t.Kind == catalog.User && c.Restricted() != ""
}

// hidesStoredRows reports whether the files of t may have rows that the caller must not learn of,
// apart from those that policies hide: the rows of other users, or replaced and deleted rows.
func (s *snapshot) hidesStoredRows(c *call.Call, t *catalog.Table) bool {
	return hidesOtherUsers(c, t) || authorize.For(s.catalog, c.Caller).RequireHistory(t) != nil
}

// wholeTables returns the tables of a plan whose rows the caller may all read without a view.
// Information about the other tables, such as their size, must not be shown to the caller.
func (p *Plan) wholeTables(c *catalog.Catalog, caller identity.Caller) []*catalog.Table {
	return slices.DeleteFunc(slices.Clone(p.Tables), func(t *catalog.Table) bool {
		return !authorize.For(c, caller).ShowsAllRows(t) || !readsDirectly(c, caller, []reading{{table: t}})
	})
}

// filteredSource returns SQL that restricts source, the input of the scan, to the rows that are
// visible to the caller. Other rows do not exist for the query.
func (p *Plan) filteredSource(ctx context.Context, c *call.Call, snap *snapshot, s scan, source string) (string, error) {
	using := snap.policies.condition(s)
	if using == nil && !snap.hidesStoredRows(c, s.table) {
		return source, nil
	}
	if source == "" {
		source = s.view
	}
	var conditions []string
	if using != nil {
		var err error
		source, using = s.joinExact(source, using)
		if source, using, err = snap.joinProbes(ctx, source, expr.WithDuckTypes(using, s.table.Fields())); err != nil {
			return "", err
		}
		source, using = joinLists(source, using, s.table.Schema())
		conditions = append(conditions, expr.ForDuckDB(using))
	}
	if !s.listed && !s.extents.IsLong() { // the source has truncated values
		conditions = append(conditions, p.safeConditions(c, s)...)
	}
	if len(conditions) == 0 {
		conditions = []string{"true"}
	}
	sql := duck.Behind(source, s.columns(), strings.Join(conditions, " AND "))
	if s.listed {
		return snap.Name(ctx, s.table.ID, sql)
	}
	return sql, nil
}

// safeConditions returns the conditions of a scan that cannot fail, even on hidden rows. DuckDB may
// evaluate them first, which lets it skip row groups.
func (p *Plan) safeConditions(c *call.Call, s scan) []string {
	where, known := p.withLiterals(s.where)
	where, err := c.Fix(c.Widen(where, s.table.Fields()))
	if !known || err != nil {
		return nil
	}
	var out []string
	budget := meter.DefaultBudget()
	for _, n := range expr.Conjuncts(where) {
		if program, err := expr.CompileFilterWithin(budget, n, s.table.Fields()); err == nil && program.Limit() != nil {
			out = append(out, expr.ForDuckDB(n))
		}
	}
	return out
}

// joinProbes replaces each expr.Probe in a condition with a column, and returns source with these
// columns added. A subquery could not replace it, because DuckDB allows none within TRY.
func (s *snapshot) joinProbes(ctx context.Context, source string, condition expr.Node) (_ string, _ expr.Node, err error) {
	condition = expr.Rewrite(condition, func(n expr.Node) expr.Node {
		probe, ok := n.(expr.Probe)
		if !ok || err != nil {
			return n
		}
		var table string
		if table, err = s.tableOf(ctx, probe.Set); err != nil {
			return n
		}
		found := expr.Column{Name: rand.Text()} // which no column of the table has
		result, args := expr.Case{Else: found}, make([]string, len(probe.Args))
		for i, x := range probe.Args {
			args[i] = expr.ForDuckDB(expr.Attempt(x))
			if isComparedAsText(probe.Set.(*policy.ValueSet).Types[i]) { // tableOf has checked its type
				args[i] = fmt.Sprintf("pg_long_text(%s, true)", args[i])
			}
			// The condition evaluates x again, so that it fails where the probe would.
			result.Whens = append(result.Whens, expr.When{Cond: expr.Unary{Op: "IS NULL", X: x}, Then: expr.Literal{Value: datum.BoolOf(false)}})
		}
		source = fmt.Sprintf("(SELECT *, (%s) IN (SELECT * FROM %s) AS %s FROM %s)", strings.Join(args, ", "), table, expr.SQL(found), source)
		return result
	})
	return source, condition, err
}

// shortList is the length up to which IN may compare each row with each value, as DuckDB does below OR.
const shortList = 64

// joinLists is like joinProbes for the long lists that contain constants of their column's type.
func joinLists(source string, condition expr.Node, schema *row.Schema) (string, expr.Node) {
	condition = expr.Rewrite(condition, func(n expr.Node) expr.Node {
		in, _ := n.(expr.In)
		column, _ := in.X.(expr.Column)
		place, ok := schema.Column(column.Name)
		if !ok || in.Not || len(in.List) <= shortList {
			return n
		}
		t, values := schema.Columns[place].Type, make([]string, len(in.List))
		for i, x := range in.List {
			operand := x
			if cast, ok := x.(expr.Cast); ok && isPlainValueOf(t, cast.Type.Kind) && t.Kind.IsInteger() {
				operand = cast.X
			}
			if l, ok := operand.(expr.Literal); !ok || !isPlainValueOf(t, l.Value.Kind()) {
				return n
			}
			values[i] = expr.ForDuckDB(x)
		}
		found := expr.Column{Name: rand.Text()}
		source = fmt.Sprintf("(SELECT *, %s IN (SELECT unnest([%s])) AS %s FROM %s)", expr.SQL(column), strings.Join(values, ", "), expr.SQL(found), source)
		return found
	})
	return source, condition
}

// isPlainValueOf reports whether a comparison of t with a value of kind k cannot fail.
func isPlainValueOf(t datum.Type, k datum.Kind) bool {
	return k == datum.Null || k.IsInteger() && t.Kind.IsInteger() || k == t.Kind && t.Enum == nil && (k == datum.Text || k == datum.UUID)
}

// tableOf returns the name of a temporary table with the tuples of a set.
func (s *snapshot) tableOf(ctx context.Context, set expr.ProbeSet) (string, error) {
	if name, ok := s.sets[set]; ok {
		return name, nil
	}
	values, ok := set.(*policy.ValueSet)
	if !ok {
		return "", fmt.Errorf("read: DuckDB cannot evaluate a %T", set)
	}
	types, tuples := withTexts(values)
	name, err := s.Store(ctx, types, tuples)
	if err != nil {
		return "", err
	}
	if s.sets == nil {
		s.sets = map[expr.ProbeSet]string{}
	}
	s.sets[set] = name
	return name, nil
}
