package policy

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan/bind"
)

// parsed is a policy whose expressions were read. A missing one has no Node.
type parsed struct{ using, check planned }

// read parses the expressions of a policy.
func read(c *catalog.Catalog, p *rights.Policy) (*parsed, error) {
	t := c.TableByID(p.Table)
	if t == nil {
		return nil, problem.New(problem.UnknownTable, "the table of policy %q does not exist any more", p.Name)
	}
	if IsOutdated(p) {
		return nil, errOutdated
	}
	out := new(parsed)
	var err error
	p = Restated(c, p)
	if p.Using != "" {
		if out.using, err = planOf(c, t, p.Schema, parse.WholeNumbers(p.Using), true); err != nil {
			return nil, err
		}
	}
	if p.Check != "" {
		out.check, err = planOf(c, t, p.Schema, parse.WholeNumbers(p.Check), true)
	}
	return out, err
}

// planned is one condition of a policy, with the tables and columns that it names.
type planned struct {
	condition
	query   *parse.PolicyQuery
	sources []*bind.Source // of its subqueries
	names   []bind.Name
	keyed   []block // the subqueries that need a unique key
}

// planOf binds a condition over the rows of t. Tables without a schema are in the one called
// namespace. stored says that it is that of a policy which exists.
func planOf(c *catalog.Catalog, t *catalog.Table, namespace, sql string, stored bool) (planned, error) {
	q, err := parse.ParsePolicy(sql, parse.TableName{Namespace: t.Namespace, Name: t.Name}, stored)
	if err != nil {
		return planned{}, err
	}
	r, err := bind.Query(&q.Relational, bind.Options{Catalog: c, Namespace: namespace, Standing: true, Policy: &bind.Policy{Renamed: stored}})
	if err != nil {
		return planned{}, q.Locate(err)
	}
	lowered, keyed, err := lower(r, stored)
	q.Recent = q.Recent || len(keyed) > 0
	return planned{condition: lowered, query: q, sources: r.Sources[1:], names: r.Names, keyed: keyed}, q.Locate(err)
}

// tableOf resolves the name of a table in a policy.
func tableOf(c *catalog.Catalog, namespace string, name parse.TableName) (*catalog.Table, error) {
	if name.Namespace != "" {
		namespace = name.Namespace
	}
	return c.Table(namespace, name.Name)
}

// callerValue gives the functions that depend on the caller alone. ok is false for any other.
func (b *binding) callerValue(n expr.Call) (v expr.Node, ok bool, err error) {
	switch builtin.FunctionKindOf(n.Name) {
	case funckind.Caller:
		value, ok, err := expr.SessionOf(b.caller).Call(n)
		return expr.Literal{Value: value}, ok, err
	case funckind.Random:
		return nil, true, problem.New(problem.Unsupported, "%s() gives another value each time: a policy depends on rows, the caller and the time alone", n.Name)
	default:
		return nil, false, nil
	}
}
