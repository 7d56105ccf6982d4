package pgfunc

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

func isComparisonOperator(op string) bool {
	return slices.Contains([]string{"=", "<>", "<", "<=", ">", ">="}, op)
}

// comparedAs returns the type whose operators compare values of two types.
func comparedAs(l, r pgvalue.Type) (pgvalue.Type, bool) {
	if l.OID == pgvalue.Unknown {
		l = r
	} else if r.OID == pgvalue.Unknown {
		r = l
	}
	if t, ok := commonComposite(l, r); ok {
		return t, true
	}
	both := func(t pgvalue.Type) bool { return canCast(l, t, Implicit) && canCast(r, t, Implicit) }
	either := func(oid uint32) bool { return l.OID == oid || r.OID == oid }
	t := l
	switch text := pgvalue.Builtin(pgvalue.Text); {
	case either(pgvalue.CIDR):
		t = pgvalue.Builtin(pgvalue.Inet)
	case l.OID == r.OID && !oneOf(l, pgvalue.Unknown, pgvalue.Varchar):
		return withoutModifier(l), baseOf(l).OID != pgvalue.JSON
	case l.OID == pgvalue.XID && r.OID == pgvalue.Int4:
		return l, true
	case l.IsArray() || r.IsArray():
		return l, false
	case either(pgvalue.BPChar) && either(pgvalue.Varchar):
		t = pgvalue.Builtin(pgvalue.BPChar)
	case both(text):
		t = text
	case isOIDType(l) || isOIDType(r):
		t = pgvalue.Builtin(pgvalue.OID)
	case either(pgvalue.Float4):
		t = pgvalue.Builtin(pgvalue.Float8)
	case both(r):
		t = r
	}
	return withoutModifier(t), both(t)
}

// Comparands converts two values so that Kalam's comparisons, IN and IS DISTINCT FROM treat them as
// PostgreSQL does. It leaves columns unchanged wherever it can, for the sake of keys and indexes.
func (e *Env) Comparands(op string, l, r Expr) (left, right Expr, err error) {
	if op == "=" || op == "<>" {
		return e.comparands(op, l, r, "match", "match")
	}
	return e.comparands(op, l, r, "exact", "exact")
}

// comparands is Comparands with the modes of fitNumeric for a parameter on either side.
func (e *Env) comparands(op string, l, r Expr, leftMode, rightMode string) (left, right Expr, err error) {
	l, r = l.current(), r.current()
	t, ok := comparedAs(l.Type, r.Type)
	if !ok {
		return l, r, unresolved(Call{Name: op, Args: []Expr{l, r}}, 0)
	}
	if t.IsKeyed() {
		l, r = e.asNetwork(l, r), e.asNetwork(r, l)
		t = keyedComparison(op, t, l.Type, r.Type)
	}
	if err := CheckOrdered(t); err != nil && op != "=" && op != "<>" {
		return l, r, err
	}
	if l, err = e.comparand(l, t); err != nil {
		return l, r, err
	}
	if r, err = e.comparand(r, t); err != nil {
		return l, r, err
	}
	switch {
	case t.Name != nil:
		l, r = Ordered(l), Ordered(r)
	case t.IsArray(), t.OID == pgvalue.Record:
		if e.isCharArray(t) {
			l, r = withoutSpaces(l), withoutSpaces(r)
		}
		xs, err := e.Unify("a comparison", []Expr{l, r})
		if err != nil {
			return l, r, err
		}
		l, r = Folded(xs[0]), Folded(xs[1])
	case t.OID == pgvalue.Citext:
		l, r = Folded(l), Folded(r)
	case t.OID == pgvalue.Numeric:
		l, r = commonDecimals(numericComparand(l, r, leftMode), numericComparand(r, l, rightMode))
	case t.OID == pgvalue.JSONB:
	case l.Bare == nil:
		r.Node = r.plain()
	case r.Bare == nil:
		l.Node = l.Bare
	}
	return l, r, nil
}

func (e *Env) comparand(x Expr, t pgvalue.Type) (Expr, error) {
	if x.Type.Held.Kind.IsInteger() && t.Held.Kind.IsInteger() || x.Type.OID == pgvalue.Timestamp && e.IsUTC() {
		return x, nil
	}
	x, err := e.Coerce(x, t, Implicit)
	if err == nil && t.OID == pgvalue.BPChar && !x.Trimmed {
		return e.castToText(x)
	}
	return x, err
}

// numericComparand gives a parameter the scale of the other operand, which an index requires.
func numericComparand(x, other Expr, mode string) Expr {
	if mode == "match" && other.Type.Held.Precision == maxDigits {
		mode = "exact"
	}
	if x.Param == nil || other.Param != nil || mode == "exact" && wholeDigits(other.Type) <= wholeDigits(x.Type) && !isFine(other.Type) {
		return x
	}
	return fitNumeric(x.Bare, numericOf(maxDigits, scaleOf(other.Type), true), mode)
}

func commonDecimals(l, r Expr) (left, right Expr) {
	if t := covering([]pgvalue.Type{l.Type, r.Type}); wholeDigits(t) < max(wholeDigits(l.Type), wholeDigits(r.Type)) {
		return heldAs(l, t), heldAs(r, t) // Kalam would drop digits of the fraction
	}
	if r.Constant != nil && scaleOf(l.Type) <= inputScale { // only a plain literal excludes data files
		r.Node = r.plain()
	}
	return l, r
}

// lackCommonDecimal reports whether the scale of one exact type leaves too little room for the other.
func lackCommonDecimal(a, b pgvalue.Type) bool {
	exact := func(t pgvalue.Type) bool { return isIntegerType(t) || t.OID == pgvalue.Numeric }
	scale := max(scaleOf(a), scaleOf(b))
	return exact(a) && exact(b) && scale > inputScale && max(wholeDigits(a), wholeDigits(b))+scale > maxDigits
}

// NullIf translates nullif(x, other), which has the type of the left operand of its = operator.
func (e *Env) NullIf(x, other Expr) (Expr, error) {
	l, r, err := e.Comparands("=", x, other)
	if x = x.current(); err == nil && categoryOf(x.Type) != 'D' && x.Type.Fields == nil && !oneOf(x.Type, pgvalue.Float4, pgvalue.Name, pgvalue.BPChar) {
		x, err = e.Coerce(x, withoutModifier(l.Type), Implicit)
	}
	if l.Node.Equal(x.Node) {
		return Expr{Node: sqltree.Call.With("nullif", l.Node, r.Node), Type: x.Type}, err
	}
	return Expr{Node: sqltree.Fill("(CASE WHEN ($1 = $2) THEN NULL ELSE $3 END)", l.Node, r.Node, x.Node), Type: x.Type}, err
}

// Operator translates a prefix or binary operator. LIKE is ~~, as in PostgreSQL's parse tree.
func (e *Env) Operator(name string, operands ...Expr) (Expr, error) {
	if !isComparisonOperator(name) || len(operands) != 2 {
		return e.callScalar(name, operands...)
	}
	if l, r := operands[0], operands[1]; lackCommonDecimal(l.Type, r.Type) {
		return exprOf(pgvalue.Bool, infix(sqltree.Call.With("pg_numeric_compare", l.plain(), r.plain()), name, sqltree.Int(0))), nil
	}
	leftMode, rightMode := "match", "match"
	switch name { // rounding in these directions does not change the result
	case ">", "<=":
		leftMode, rightMode = "ceil", "floor"
	case "<", ">=":
		leftMode, rightMode = "floor", "ceil"
	}
	l, r, err := e.comparands(name, operands[0], operands[1], leftMode, rightMode)
	return exprOf(pgvalue.Bool, infix(l.Node, name, r.Node)), err
}

// Quantified translates x op ANY (array) or ALL.
func (e *Env) Quantified(op string, x, array Expr, all bool) (_ Expr, err error) {
	if x, array = x.current(), array.current(); array.Type.OID == pgvalue.Unknown {
		t, _ := comparedAs(x.Type, array.Type)
		if array, err = e.Coerce(array, t.Array(), Implicit); err != nil {
			return x, err
		}
	}
	if !array.Type.IsArray() {
		return x, problem.New(problem.TypeMismatch, "op ANY/ALL (array) requires array on right side").WithState("42809")
	}
	for array.Type.Element().IsArray() {
		array = Expr{Node: sqltree.Call.With("flatten", array.Node), Type: array.Type.Element()}
	}
	item := Expr{Node: LambdaItem, Type: array.Type.Element()}
	if list, _ := array.Node.Unwrap(sqltree.Group); op == "@@" && !all && x.Type.OID == pgvalue.TSVector && item.Type.OID == pgvalue.TSQuery &&
		x.Node.Is(sqltree.Path) && list.Is(sqltree.Array) && len(list.Args) > 0 {
		return matchesAny(x.Node, list.Args), nil
	}
	if isComparisonOperator(op) {
		x, item, err = e.Comparands(op, x, item)
	} else {
		if item, err = e.Operator(op, x, item); err == nil && item.Type.OID != pgvalue.Bool {
			err = problem.New(problem.TypeMismatch, "op ANY/ALL (array) requires operator to yield boolean").WithState("42809")
		}
		x, op = exprOf(pgvalue.Bool, sqltree.True), "="
	}
	list, word := mapElements(array, item).Node, " ANY"
	if all {
		word = " ALL"
	}
	if inner, _ := list.Unwrap(sqltree.Group); array.Constant == nil && !inner.Is(sqltree.Array) { // Kalam treats a NULL list as empty
		list = sqltree.Fill("coalesce($1, ARRAY[NULL])", list)
	}
	return exprOf(pgvalue.Bool, infix(x.Node, op+word, sqltree.Group.Of(list))), err
}
