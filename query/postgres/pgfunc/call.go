package pgfunc

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

// Call translates a function call.
func (e *Env) Call(c Call) (Result, error) {
	c = withIntervalFields(c)
	c.Args = slices.Clone(c.Args)
	if c.WithinGroup {
		for _, s := range c.Order {
			c.Args = append(c.Args, s.Expr)
		}
	}
	for i, x := range c.Args {
		c.Args[i] = x.current()
		if c.Distinct { // it must equal its key in ORDER BY
			c.Args[i] = withKeys(c.Args[i])
		}
	}
	o, err := resolve(e.overloads(c.Name), c)
	if t := pgvalue.Named(c.Name); err != nil && t.OID != 0 && len(c.Args) == 1 && canCast(c.Args[0].Type, t, Explicit) {
		x, err := e.Coerce(c.Args[0], t, Explicit)
		return Result{Expr: x}, cmp.Or(err, checkClauses(c, Scalar))
	}
	if err := cmp.Or(err, checkClauses(c, o.Kind)); err != nil {
		return Result{}, err
	}
	given := Nodes(c.Args)
	t, err := e.coerceArguments(o, c.Args)
	if err != nil {
		return Result{}, err
	}
	e.trimElements(c)
	if err := foldArguments(c); err != nil {
		return Result{}, err
	}
	if c.Distinct {
		c.Order = sortedByArguments(c, given)
	}
	if c.Distinct && len(c.Order) == 0 && strings.HasSuffix(c.Name, "_agg") && c.Args[0].Type.Name == nil { // PostgreSQL sorts to find duplicates
		c.Order = []Sort{{Expr: c.Args[0]}}
	}
	var r Result
	if o.Emit == nil {
		r.Node = e.fillTemplate(o.Template, c)
	} else if r, err = o.Emit(e, c); err != nil {
		return r, err
	}
	if r.Kind = max(r.Kind, o.Kind); r.Type.OID == 0 {
		r.Type = t
	}
	if r.Kind == SetReturning && r.Set == nil {
		r.Set = []SetColumn{{Column: pgvalue.Column{Type: r.Type}, List: r.Node}}
	}
	return r, nil
}

// sortedByArguments returns the order of a DISTINCT aggregate, whose keys must be among its arguments. A
// char(n) has been converted to text, which sorts in the same way. given has the earlier arguments.
func sortedByArguments(c Call, given []*sqltree.Node) []Sort {
	order := slices.Clone(c.Order)
	for k, by := range order {
		if i := slices.IndexFunc(given, by.Node.Equal); i >= 0 && by.Type.OID == pgvalue.BPChar {
			order[k].Expr = c.Args[i]
		}
	}
	return order
}

// IsAggregate reports whether name is an aggregate function.
func IsAggregate(name string) bool {
	return slices.ContainsFunc(new(Env).overloads(name), func(o overload) bool { return o.Kind == Aggregate })
}

// ReturnsSet reports whether name is a built-in function that returns a set.
func ReturnsSet(name string) bool {
	return slices.ContainsFunc(new(Env).overloads(name), func(o overload) bool { return o.Kind == SetReturning })
}

// IsScalar reports whether name is a built-in function that returns one value for each row.
func IsScalar(name string) bool {
	all := new(Env).overloads(name)
	return len(all) > 0 && !slices.ContainsFunc(all, func(o overload) bool { return o.Kind != Scalar })
}

func (e *Env) callScalar(name string, args ...Expr) (Expr, error) {
	r, err := e.Call(Call{Name: name, Args: args})
	return r.Expr, err
}

func checkClauses(c Call, kind Kind) error {
	var message string
	switch ordered := slices.Contains([]string{"percentile_cont", "percentile_disc", "mode"}, c.Name); {
	case len(c.Names) > 0:
		return notSupported("a named argument of %s", c.Name)
	case kind != Aggregate && (c.Star || c.Distinct || len(c.Order) > 0 || c.Filter != nil):
		message = "is not an aggregate function"
	case kind == Window && c.Over == nil:
		message = "requires an OVER clause"
	case kind != Window && kind != Aggregate && c.Over != nil:
		message = "is neither a window function nor an aggregate function"
	case ordered && (!c.WithinGroup || len(c.Order) != 1 || c.Over != nil):
		message = "requires WITHIN GROUP with one expression, and no OVER clause"
	case !ordered && c.WithinGroup:
		message = "is not an ordered-set aggregate"
	case kind == Aggregate && len(c.Args) == 0 && !c.Star:
		message = "requires an argument or *"
	default:
		return nil
	}
	return problem.New(problem.TypeMismatch, "%s %s", c.Name, message).WithState("42809")
}

// fillTemplate returns the expression of a template for a call.
func (e *Env) fillTemplate(template string, c Call) *sqltree.Node {
	args := Nodes(c.Args)
	return sqltree.Template(template).Rewrite(func(n *sqltree.Node) *sqltree.Node {
		switch {
		case n.Is(sqltree.Aggregate):
			return c.aggregate(n.Text, n.Args[0])
		case n.Is(sqltree.Hole) && n.Text == "z":
			return e.zoneName()
		case n.Is(sqltree.Call) && len(n.Args) == 0: // each call of a volatile function needs a node of its own
			return sqltree.Call.With(n.Text)
		}
		return n.Filled(args)
	})
}

func (e *Env) zoneName() *sqltree.Node { return sqltree.String.With(e.Zone.String()) }

// aggregate returns a call of an aggregate or window function that has the clauses of c.
func (c Call) aggregate(name string, args *sqltree.Node) *sqltree.Node {
	var distinct *sqltree.Node
	if c.Distinct {
		distinct = sqltree.Distinct.With("")
	}
	var keys []*sqltree.Node
	for _, s := range c.Order {
		if s.Constant == nil && !s.Null {
			keys = append(keys, s.Apply(Ordered(s.Expr).Node))
		}
	}
	return c.withClauses(sqltree.Aggregate.With(name, distinct, args, sqltree.OrderBy.Of(keys...)))
}

// withClauses adds FILTER and OVER.
func (c Call) withClauses(call *sqltree.Node) *sqltree.Node {
	if c.Filter != nil {
		call = sqltree.Filter.Of(call, c.Filter)
	}
	if c.Over != nil {
		call = sqltree.Over.Of(call, c.Over)
	}
	return call
}

// IsVolatile reports whether evaluating x again may give another value.
func IsVolatile(x Expr) bool {
	return x.Node.Calls("random", "pg_gen_random_uuid", "uuid_v7", "ulid", "snowflake_id", "nextval", "setval")
}

func systemSignatures() []Signature {
	var o overloadSet
	o.template("current_user user current_role", "", "() name", "pg_current_user()")
	o.template("session_user", "", "() name", "pg_session_user()")
	o.template("current_user_id ulid", "", "() text", "$n()")
	o.template("gen_random_uuid", "", "() uuid", "pg_$n()")
	o.template("uuid_v7 uuidv7", "", "() uuid", "uuid_v7()")
	o.template("snowflake_id", "", "() int8", "$n()")
	o.template("jwt", "", "(text) text", "jwt($1)")
	o.template("time_bucket", "date timestamp timestamptz", "(interval, T) T", "time_bucket($*)")
	o.template("decode", "", "(bytea) text", "decode($1)")
	o.aggregate("arg_min arg_max min_by max_by", numberTypes+" text uuid date time interval "+timestampTypes, "(anyelement, T) anyelement", "$n$($*$)")
	o.aggregate("first last", "", "(anyelement) anyelement", "$n$($1$)")
	o.aggregate("count_if", "", "(bool) int8", "CAST(sum$(CAST($1 AS INTEGER)$) AS BIGINT)")
	o.aggregate("median", "float8", "(T) T", "median$($1$)")
	o.scalar("pg_column_size", "", "(any) int4", columnSize)
	o.emit("pg_typeof", "any unknown", "(T) regtype", func(c Call) Expr {
		x := c.Args[0]
		oid := castAs(sqltree.Int(x.Type.OID), pgvalue.Builtin(pgvalue.RegType))
		// The argument stays in the query, because it may be its only aggregate.
		return Expr{Node: sqltree.Fill("(CASE WHEN $1 IS NULL THEN $2 ELSE $2 END)", x.Node, oid.Node)}
	})
	for name, test := range map[string]string{"num_nulls": " IS NULL", "num_nonnulls": " IS NOT NULL"} {
		o.emit(name, "", "(any...) int4", func(c Call) Expr {
			terms := make([]*sqltree.Node, len(c.Args))
			for i, x := range c.Args {
				terms[i] = sqltree.Fill("CAST($1"+test+" AS INTEGER)", x.Node)
			}
			return Expr{Node: sqltree.Group.Of(sqltree.Chain("+", terms...))}
		})
	}
	return o
}

// columnSize is the size of a type of fixed length. For other values, it is that of their bytes or text,
// plus PostgreSQL's header.
func columnSize(e *Env, c Call) (r Result, err error) {
	x := c.Args[0]
	if size := x.Type.Definition().Length; size > 0 {
		r.Node = sqltree.Fill("(CASE WHEN $1 IS NOT NULL THEN $2 END)", x.Node, sqltree.Int(int(size)))
		return r, nil
	}
	if x.Type.OID != pgvalue.Bytea {
		if x, err = e.textFormat(x); err != nil {
			return r, err
		}
	}
	if x, err = e.callScalar("octet_length", x); err == nil {
		r.Node = sqltree.Fill("($1 + 4)", x.Node)
	}
	return r, err
}
