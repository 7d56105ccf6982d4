package pgsql

import (
	"cmp"
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// term is a printed expression.
type term struct {
	typed         // its Type is zero if the analysis has failed
	sql    string // without enclosing parentheses
	form   form
	domain bool // its type is a domain over Type
}

// form decides where a term gets parentheses.
type form int

const (
	plainForm    form = iota // a name, a constant, a call, or anything else that never needs them
	castForm                 // a cast of an operator that PostgreSQL computes without a function
	productForm              // *, / or %
	sumForm                  // + or -
	operatorForm             // another operator or a test
	anyForm                  // ANY, ALL or COLLATE
	notForm
	andForm
	orForm
)

// lineBreak stands for a new line in CASE until the text is complete. No constant has this character.
const lineBreak = "\x00"

// finished returns the text of a whole expression.
func (p printer) finished(t term) string {
	return strings.ReplaceAll(strings.ReplaceAll(p.item(t), " "+lineBreak, lineBreak), lineBreak, "\n")
}

// item returns a term for a place between delimiters.
func (p printer) item(t term) string {
	p.count(t)
	return parenthesize(t.sql, !p.Pretty && t.form > castForm)
}

// maxPrintedBytes bounds the terms of one definition. IN repeats its operand for each column in its list.
const maxPrintedBytes = 16 << 20

func (p printer) count(t term) {
	p.printed += len(t.sql)
	require(p.printed < maxPrintedBytes)
}

func (p printer) items(all []term) string { return commas(all, p.item) }

// operand returns a term that belongs to an operator or a cast of the form outer.
func (p printer) operand(t term, outer form, isLeft bool) string {
	if !p.Pretty {
		return p.item(t)
	}
	p.count(t)
	switch t.form {
	case plainForm:
		return t.sql
	case productForm, sumForm:
		return parenthesize(t.sql, outer < notForm && (outer > sumForm || outer < t.form || outer == t.form && !isLeft))
	case operatorForm:
		return parenthesize(t.sql, outer < notForm)
	case notForm, andForm, orForm:
		return parenthesize(t.sql, outer < max(t.form, andForm))
	case castForm, anyForm:
	}
	return parenthesize(t.sql, true)
}

func parenthesize(sql string, needed bool) string {
	if needed {
		return "(" + sql + ")"
	}
	return sql
}

// converted returns t with the implicit cast to a type, which may be zero.
func (p printer) converted(t term, to pgvalue.Type) term {
	switch {
	case to.OID == 0 || t.Type.OID == 0 || t.Type.OID == to.OID && !t.domain:
		return t
	case t.Type.OID == pgvalue.Unknown:
		return p.literalOf(t, pgfunc.Unmodified(to))
	}
	return p.castTo(t, pgfunc.Unmodified(to))
}

func (p printer) castTo(t term, to pgvalue.Type) term {
	operand := parenthesize(p.item(t), true)
	if p.Pretty {
		operand = p.operand(t, castForm, true)
	}
	isText := t.Type.OID == pgvalue.Text || t.Type.OID == pgvalue.Varchar || to.OID == pgvalue.Text || to.OID == pgvalue.Varchar
	out := term{sql: operand + p.label(to), form: when(isText && to.Modifier() < 0 && t.form != plainForm, castForm), domain: to.Domain != nil}
	out.typed = typed{Node: sqltree.Name.With("value"), Type: pgfunc.Unmodified(to)}
	return out
}

func (p printer) label(t pgvalue.Type) string { return "::" + p.Catalog.CastType(t, t.Modifier()) }

// literalOf returns a constant in the canonical text of a type, and with that type unless the text shows it.
func (p printer) literalOf(t term, to pgvalue.Type) term {
	out := term{typed: typed{Node: t.Node, Type: pgfunc.Unmodified(to)}, sql: "NULL" + p.label(to)}
	if t.Constant == nil {
		return out
	}
	text := canonical(p.a.env, *t.Constant, out.Type)
	if out.Type.OID == pgvalue.TimestampTZ { // it was read in the zone of its source
		text = canonical(pgfunc.Env{Zone: p.Zone}, text, out.Type)
	}
	switch digits := text != "" && strings.Trim(text, "0123456789.") == ""; {
	case to.OID == pgvalue.Bool:
		out.sql = cmp.Or(when(text == "t", "true"), "false")
	case digits && (to.OID == pgvalue.Int4 || to.OID == pgvalue.Numeric && strings.Contains(text, ".")):
		out.sql = text + when(to.Modifier() >= 0, p.label(to))
	default:
		out.sql = literal(text) + p.label(to)
	}
	return out
}

// canonical returns text if a value of t has no constant form.
func canonical(env pgfunc.Env, text string, t pgvalue.Type) string {
	x, err := env.Coerce(typed{Node: sqltree.String.With(text), Type: null.Type, Constant: &text}, t, pgfunc.Explicit)
	if err != nil || x.Constant == nil || t.IsIdentifier() {
		return text
	}
	return *x.Constant
}

// unified converts terms to their common type.
func (p printer) unified(all []term) []term {
	var common pgvalue.Type
	succeeds(func() { common = p.a.unify("", -1, typedOf(all)...)[0].Type })
	return each(all, func(t term) term { return p.converted(t, common) })
}

// asArguments converts terms to the parameters of a built-in function or an operator.
func (p printer) asArguments(name string, all ...term) []term {
	types := make([]pgvalue.Type, len(all))
	succeeds(func() { types = p.a.env.ParameterTypes(name, typedOf(all)) })
	for i, t := range all {
		all[i] = p.converted(t, types[i])
	}
	return all
}

// typedOf panics if the type of a term is not known.
func typedOf(all []term) []typed {
	return each(all, func(t term) typed {
		require(t.Type.OID != 0)
		return t.typed
	})
}
