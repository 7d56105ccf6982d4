package policy

import (
	"strings"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/parse"
)

// parsed is a policy whose expressions were read. A missing one has no Node.
type parsed struct{ using, check parse.Condition }

// read parses the expressions of a policy.
func read(c *catalog.Catalog, p *rights.Policy) (*parsed, error) {
	t := c.TableByID(p.Table)
	if t == nil {
		return nil, problem.New(problem.UnknownTable, "the table of policy %q does not exist any more", p.Name)
	}
	out := new(parsed)
	var err error
	p = Restated(c, p)
	if p.Using != "" {
		if out.using, err = Condition(c, t, p.Schema, parse.WholeNumbers(p.Using), true); err != nil {
			return nil, err
		}
	}
	if p.Check != "" {
		out.check, err = Condition(c, t, p.Schema, parse.WholeNumbers(p.Check), true)
	}
	return out, err
}

// Condition parses a condition over the rows of t. Tables without a schema are in the one called
// namespace. stored says that it is that of a policy which exists.
func Condition(c *catalog.Catalog, t *catalog.Table, namespace, sql string, stored bool) (parse.Condition, error) {
	of := parse.TableName{Namespace: t.Namespace, Name: t.Name}
	return parse.ParseCondition(sql, of, stored, func(name parse.TableName) (func(string) bool, error) {
		found, err := tableOf(c, namespace, name)
		if err != nil {
			return nil, err
		}
		return func(column string) bool { _, ok := columnOf(found, column); return ok }, nil
	})
}

// tableOf resolves the name of a table in a policy.
func tableOf(c *catalog.Catalog, namespace string, name parse.TableName) (*catalog.Table, error) {
	if name.Namespace != "" {
		namespace = name.Namespace
	}
	return c.Table(namespace, name.Name)
}

// columnOf finds a column as package expr does: in exactly this spelling, else in any letter case.
func columnOf(t *catalog.Table, name string) (string, bool) {
	s := t.Schema()
	if _, ok := s.Column(name); ok {
		return name, true
	}
	for _, c := range s.Columns {
		if strings.EqualFold(c.Name, name) {
			return c.Name, true
		}
	}
	return "", false
}

// callerValue gives the functions that depend on the caller alone. ok is false for any other.
func (b *binding) callerValue(n expr.Call) (v expr.Node, ok bool, err error) {
	switch expr.FunctionKindOf(n.Name) {
	case expr.Caller:
		value, ok, err := expr.Session{User: b.caller.Name, Role: b.caller.Role(), Claim: b.caller.Login.Claim}.Call(n)
		return expr.Literal{Value: value}, ok, err
	case expr.Clock, expr.Random:
		return nil, true, problem.New(problem.Unsupported, "%s() gives another value each time: a policy depends on rows and on the caller alone", n.Name)
	default:
		return nil, false, nil
	}
}
