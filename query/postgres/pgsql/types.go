package pgsql

import (
	"cmp"
	"math"
	"strconv"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

func (a *analyzer) coerce(x typed, to pgvalue.Type, context pgfunc.Context, at int32) typed {
	return a.must(at)(a.env.Coerce(x, to, context))
}

// known gives the type text to an expression of unknown type.
func (a *analyzer) known(x typed) typed {
	if x.Type.OID != pgvalue.Unknown {
		return x
	}
	if x.Param != nil && x.Param.OID != pgvalue.Unknown {
		return pgfunc.Parameter(x.Bare, x.Param)
	}
	return a.coerce(x, pgvalue.Builtin(pgvalue.Text), pgfunc.Implicit, -1)
}

// unify converts the alternatives of a construct to their common type.
func (a *analyzer) unify(construct string, at int32, xs ...typed) []typed {
	xs, err := a.env.Unify(construct, xs)
	a.check(at, err)
	return xs
}

func (a *analyzer) typeName(n *pg.TypeName) pgvalue.Type {
	t, err := a.Catalog.Type(qualified(n.Names))
	a.check(n.Location, err)
	if len(n.Typmods) > 0 {
		t, err = pgfunc.WithModifiers(t, each(n.Typmods, func(m *pg.Node) int {
			if m.GetAConst().GetIval() == nil {
				a.fail(n.Location, problem.SyntaxError, "type modifiers must be integer constants")
			}
			return int(m.GetAConst().GetIval().Ival)
		}))
		a.check(n.Location, err)
	}
	if t.Domain != nil && len(n.ArrayBounds)+len(n.Typmods) > 0 {
		a.unsupported(n.Location, "an array or a modifier of a domain")
	}
	if len(n.ArrayBounds) > 0 {
		return t.Array()
	}
	return t
}

func (a exprTranslator) cast(c *pg.TypeCast, s *scope) typed {
	to := a.typeName(c.TypeName)
	if isVerbatim(c.Arg) {
		return typed{Node: sqltree.Group.Of(sqltree.Opaque.With(a.verbatim(c.Arg))), Type: to}
	}
	if array := c.Arg.GetAArrayExpr(); array != nil && to.IsArray() {
		x := a.array(array, &to, s)
		if (to.OID == pgvalue.OIDVector || to.OID == pgvalue.Int2Vector) && !x.Type.Element().IsArray() {
			x.Type.OID = to.OID
		}
		if to.Domain != nil {
			x = a.coerce(x, to, pgfunc.Explicit, c.Location)
		}
		return x
	}
	return a.coerce(a.exprFor(c.Arg, to, pgfunc.Explicit, s), to, pgfunc.Explicit, cmp.Or(c.Arg.GetAConst().GetLocation(), c.Location))
}

func (a *analyzer) declare() {
	if a.Params != nil {
		a.params = each(a.Params, func(t pgvalue.Type) *pgvalue.Type { return &t })
		return
	}
	for _, oid := range a.Declared {
		t, err := a.Catalog.TypeByOID(cmp.Or(oid, pgvalue.Unknown))
		a.check(-1, err)
		a.params = append(a.params, &t)
	}
}

func (a *analyzer) param(p *pg.ParamRef) typed {
	if a.Embedding != nil {
		return embedder{a}.positional(p)
	}
	if p.Number < 1 || p.Number > math.MaxUint16 {
		a.invalid(p.Location, "42P02", "there is no parameter $%d", p.Number)
	}
	for len(a.params) < int(p.Number) {
		a.params = append(a.params, new(null.Type))
	}
	return pgfunc.Parameter(sqltree.Param.With(strconv.Itoa(int(p.Number))), a.params[p.Number-1])
}

// paramTypes returns the types of all parameters. Those that nothing has determined are text.
func (a *analyzer) paramTypes() []pgvalue.Type {
	return each(a.params, func(t *pgvalue.Type) pgvalue.Type {
		if t.OID == pgvalue.Unknown {
			return pgvalue.Builtin(pgvalue.Text)
		}
		return *t
	})
}
