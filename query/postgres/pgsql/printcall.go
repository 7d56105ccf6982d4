package pgsql

import (
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

func (p printer) call(f *pg.FuncCall) term {
	schema, name := qualified(f.Funcname)
	if f.Funcformat == pg.CoercionForm_COERCE_SQL_SYNTAX {
		if sql := p.standardCall(name, f); sql != "" {
			return term{sql: sql}
		}
	}
	texts := each(p.arguments(f), p.item)
	for i, n := range f.Args {
		if named := n.GetNamedArgExpr(); named != nil {
			texts[i] = pgcatalog.Identifier(named.Name) + " => " + texts[i]
		}
		texts[i] = when(f.FuncVariadic && i == len(texts)-1, "VARIADIC ") + texts[i]
	}
	schema = when(schema != "" && schema != "pg_catalog", pgcatalog.Identifier(schema)+".")
	return term{sql: schema + pgcatalog.Identifier(name) + "(" + strings.Join(texts, ", ") + ")"}
}

// arguments returns those of a call with their implicit casts.
func (p printer) arguments(f *pg.FuncCall) []term {
	hasNames := false
	args := each(f.Args, func(n *pg.Node) term {
		if named := n.GetNamedArgExpr(); named != nil {
			n, hasNames = named.Arg, true
		}
		return p.term(n)
	})
	var r *pgfunc.RoutineCall
	resolved := succeeds(func() {
		if (caller{p.a}).candidates(f) != nil {
			r = caller{p.a}.resolve(f, exprTranslator{p.a}.arguments(f, p.scope), false)
		}
	})
	if r == nil && (!resolved || hasNames) {
		return args
	} else if r == nil {
		return p.asArguments(lastWord(f.Funcname), args...)
	}
	input := 0
	for place, param := range r.Params {
		if i := r.Given[place]; i >= 0 && param.Mode != routinedef.Variadic {
			args[i] = p.converted(args[i], r.Args[input].Type)
		}
		input += when(param.IsInput(), 1)
	}
	return args
}

// standardCall prints a call in the syntax of the SQL standard, in which PostgreSQL shows no implicit
// casts. It returns "" for an ordinary function.
func (p printer) standardCall(name string, f *pg.FuncCall) string {
	args := p.terms(f.Args)
	for i, converted := range p.asArguments(name, slices.Clone(args)...) {
		if args[i].Type.OID == pgvalue.Unknown {
			args[i] = converted
		}
	}
	after := func(word string, i int) string {
		if i >= len(args) {
			return ""
		}
		return word + p.item(args[i])
	}
	switch name {
	case "timezone":
		return "(" + p.operand(args[1], castForm, true) + " AT TIME ZONE " + p.operand(args[0], castForm, false) + ")"
	case "extract":
		return "EXTRACT(" + f.Args[0].GetAConst().GetSval().GetSval() + after(" FROM ", 1) + ")"
	case "btrim", "ltrim", "rtrim":
		side := map[string]string{"btrim": "BOTH", "ltrim": "LEADING", "rtrim": "TRAILING"}[name]
		return "TRIM(" + side + after(" ", 1) + after(" FROM ", 0) + ")"
	case "position":
		return "POSITION((" + after("", 1) + ") IN (" + after("", 0) + "))"
	case "overlay":
		return "OVERLAY(" + after("", 0) + after(" PLACING ", 1) + after(" FROM ", 2) + after(" FOR ", 3) + ")"
	case "substring":
		if len(args) == 3 && !args[1].Type.Held.Kind.IsInteger() {
			return "SUBSTRING(" + after("", 0) + after(" SIMILAR ", 1) + after(" ESCAPE ", 2) + ")"
		}
		return "SUBSTRING(" + after("", 0) + after(" FROM ", 1) + after(" FOR ", 2) + ")"
	case "overlaps":
		return "((" + p.items(args[:2]) + ") OVERLAPS (" + p.items(args[2:]) + "))"
	}
	return ""
}
