package rebind

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// texts returns the parts of a routine whose literals are read when it is created: the statements
// of an unquoted body, and then a query for each default.
func (x *body) texts() (sql []string, contexts []pgsql.Text) {
	for i, statement := range x.statements {
		t := pgsql.Text{Options: x.options}
		if i == len(x.statements)-1 {
			t.Result = resultTypes(x.Result)
		}
		sql, contexts = append(sql, statement), append(contexts, t)
	}
	for _, p := range x.Params {
		if p.Default == "" {
			continue
		}
		t := pgsql.Text{Options: x.options}
		t.Embedding = nil // a default cannot use parameters
		if routinedef.PseudoTypes[p.Type.Builtin] == 0 {
			t.Result = []pgvalue.Type{p.Type.Type}
		}
		sql, contexts = append(sql, "SELECT "+p.Default), append(contexts, t)
	}
	return sql, contexts
}

func resultTypes(t routinedef.Type) (all []pgvalue.Type) {
	if routinedef.PseudoTypes[t.Builtin] == 0 && (len(t.Fields) == 0 || t.IsArray()) {
		return []pgvalue.Type{t.Type}
	}
	for _, f := range t.Fields {
		all = append(all, f.Type)
	}
	return all
}

// store takes an edited result of texts. It puts the defaults into d, and returns the body, or "" if
// that is unchanged.
func (x *body) store(d *routinedef.Definition, sql []string) (text string) {
	statements, defaults := sql[:len(x.statements)], sql[len(x.statements):]
	for i := range d.Params {
		if p := &d.Params[i]; p.Default != "" {
			p.Default, defaults = strings.TrimPrefix(defaults[0], "SELECT "), defaults[1:]
		}
	}
	if slices.Equal(statements, x.statements) {
		return ""
	}
	return " " + strings.Join(statements, ";\n ") + ";\n"
}

// hasLiterals reports whether the texts of a routine may have a string literal.
func hasLiterals(d *routinedef.Definition) bool {
	quotes := func(p routinedef.Param) bool { return strings.Contains(p.Default, "'") }
	return d.Atomic && strings.Contains(d.Body, "'") || slices.ContainsFunc(d.Params, quotes)
}

// FixTimes makes the date and time literals of a new routine independent of its callers' settings.
// o has the settings of its creator, and c need not contain the routine.
func FixTimes(c *catalog.Catalog, r *routinedef.Routine, o pgsql.Options) error {
	if !hasLiterals(&r.Definition) {
		return nil
	}
	d := ddl.Edit(c) // the body may call the routine
	if err := d.PutObject(*r.Object, &r.Definition, 0).Apply(); err != nil {
		return err
	}
	resolved, err := pgcatalog.Routine(d.Catalog, d.Catalog.Objects().ByID(r.ID))
	if err != nil {
		return err
	}
	o.Catalog, o.Declared = new(*o.Catalog), nil
	o.Catalog.Catalog, o.Catalog.Caller.Admin = d.Catalog, true // callers may have more privileges
	x, err := newBody(resolved, o)
	if err != nil {
		return err
	}
	sql, contexts := x.texts()
	for i, t := range contexts {
		sql[i] = t.WithFixedTimes(sql[i])
	}
	r.Body = cmp.Or(x.store(&r.Definition, sql), r.Body)
	return nil
}
