package policy

import (
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
)

// Check returns an error if a condition over the rows of t cannot be that of a policy, or if caller,
// who makes the policy, may not read the tables in its subqueries as a whole. Tables without a
// schema are in the one called namespace. since is the feature version that it requires.
func Check(c *catalog.Catalog, caller identity.Caller, t *catalog.Table, namespace, sql string) (since feature.Version, _ error) {
	read, err := planOf(c, t, namespace, sql, false)
	if err != nil {
		return feature.None, err
	}
	k := &checker{catalog: c, caller: caller, namespace: namespace}
	if read.query.Recent {
		k.since = feature.Routines
	}
	err = k.condition(t, read.condition)
	return k.since, err
}

type checker struct {
	catalog   *catalog.Catalog
	caller    identity.Caller
	namespace string
	since     feature.Version
}

// note records the feature version that some expressions require.
func (k *checker) note(all ...expr.Node) {
	if n := (expr.Array{Elems: all}); expr.Since(n) >= feature.Conversions || contains(n, isClock) {
		k.since = feature.Conversions
	}
}

// condition compiles a condition over the rows of t in which everything that is bound later is a
// NULL of its type.
func (k *checker) condition(t *catalog.Table, c condition) error {
	if c.Node == nil {
		return nil
	}
	k.note(c.Node)
	b := binding{caller: &identity.Caller{}}
	var failed error
	n := expr.Rewrite(c.Node, func(n expr.Node) expr.Node {
		call, ok := n.(expr.Call)
		if !ok || failed != nil {
			return n
		}
		if call.Name == parse.AmongCall {
			n, failed = among(t, call, true)
			return n
		}
		if call.Name == memberCall {
			var result datum.Type
			result, failed = k.member(t, c.Members[memberOf(call)], call.Args[1:])
			return unknown(result)
		}
		if isClock(call) {
			v, _, err := expr.Session{}.Call(call)
			failed = err
			return unknown(datum.TypeOf(v))
		}
		if _, ok, err := b.callerValue(call); ok || err != nil {
			failed = err
			return expr.Literal{}
		}
		return n
	})
	if failed != nil {
		return failed
	}
	program, err := expr.Compile(n, t.Fields())
	if err == nil {
		err = program.Misread()
	}
	if err != nil {
		return err
	}
	if program.Type().Kind != datum.Bool {
		return problem.New(problem.TypeMismatch, "a policy is a condition, not %s", program.Type())
	}
	return nil
}

func unknown(t datum.Type) expr.Node { return expr.Cast{X: expr.Literal{}, Type: t} }

// member checks a subquery and returns the type of its result.
func (k *checker) member(t *catalog.Table, m membership, values []expr.Node) (datum.Type, error) {
	result := datum.Type{Kind: datum.Bool}
	of, err := tableOf(k.catalog, k.namespace, m.Table)
	if err != nil {
		return result, err
	}
	if err := k.mayReadAll(of); err != nil {
		return result, err
	}
	if m.definer.Role != "" {
		if err := checkDefiner(k.catalog, m.definer, of); err != nil {
			return result, err
		}
	}
	k.note(m.Columns...)
	for i, column := range m.Columns {
		a, err := expr.Compile(new(binding).fixTime(of, column), of.Fields())
		if err != nil {
			return result, err
		}
		switch {
		case !m.Scalar:
			err = checkComparable(a.Type(), t, values[i])
		case i == 0:
			result = a.Type()
		case a.Type().Kind == datum.JSON || a.Type().Kind == datum.List: // only DuckDB sorts these in a query
			err = problem.New(problem.Unsupported, "a subquery of a policy cannot sort values of the type %s", a.Type())
		}
		if err != nil {
			return result, err
		}
	}
	return result, k.condition(of, m.Where)
}

// checkComparable returns an error if a column cannot be compared with an expression over t.
func checkComparable(column datum.Type, t *catalog.Table, value expr.Node) error {
	p, err := expr.Compile(value, t.Fields())
	if err != nil || p.Type().Kind == datum.Null {
		return err
	}
	_, err = expr.Compile(expr.Binary{Op: "=", L: unknown(column), R: unknown(p.Type())}, nil)
	return err
}

// mayReadAll refuses tables of which the maker of the policy does not see all rows: the policy
// would tell about the others.
func (k *checker) mayReadAll(t *catalog.Table) error {
	if err := authorize.For(k.catalog, k.caller).Require(identity.Select, t); err != nil {
		return err
	}
	if t.Derived != nil {
		return problem.New(problem.Unsupported, "a policy cannot read the %s %s, which can be behind its sources", t.Noun(), t.QualifiedName())
	}
	if t.Kind == catalog.Stream {
		return problem.New(problem.Unsupported, "%s is a stream: it has no current rows", t.QualifiedName())
	}
	if !authorize.For(k.catalog, k.caller).ShowsAllRows(t) {
		return problem.New(problem.Forbidden, "you do not see all rows of %s, which the policy would read", t.QualifiedName())
	}
	return nil
}
