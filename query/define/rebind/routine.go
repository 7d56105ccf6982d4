package rebind

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// routines renames in the bodies of RETURN and BEGIN ATOMIC. As in PostgreSQL, a quoted body is only text.
func (r *renamer) routines() error {
	for _, o := range r.before.Objects().Using(r.before.UseNamed(r.Old.Namespace, r.Old.Name)) {
		if !o.NamesUses {
			continue
		}
		stored, err := routinedef.Decode(o)
		if err != nil {
			return err
		}
		name := "a function that you cannot see"
		if authorize.For(r.before, r.Caller).SeesObject(o) {
			name = o.String()
		}
		switch body, err := r.body(o); {
		case err != nil && r.From == "":
			return problem.New(problem.DependentObjects, "the body of %s depends on %s", name, r.Old.Name).WithHint(refusalHint, o.Kind).Because(err)
		case err != nil:
			r.warnings = append(r.warnings, fmt.Sprintf("the body of %s does not follow the rename of column %q; replace it", name, r.From))
		case body != stored.Body:
			stored.Body = body
			r.edit.PutObject(*r.edit.Catalog.Objects().ByID(o.ID), &stored.Definition, r.Now)
		}
	}
	return r.edit.Apply()
}

// body returns the body of a routine after the rename.
func (r *renamer) body(o *catalog.Object) (string, error) {
	before, err := pgcatalog.Routine(r.before, o)
	if err != nil {
		return "", err
	}
	after, err := pgcatalog.Routine(r.edit.Catalog, r.edit.Catalog.Objects().ByID(o.ID))
	if err != nil {
		return "", err
	}
	pieces, err := parse.SplitVerbatim(before.Body)
	if err != nil {
		return "", err
	}
	sources := r.sources(o.Namespace)
	sources.Before.Embedding = &pgsql.Embedding{Variables: parameters{before}, Conflict: "use_column"}
	sources.After.Embedding = &pgsql.Embedding{Variables: parameters{after}, Conflict: "use_column"}
	var body strings.Builder
	for _, piece := range pieces {
		sql := strings.TrimSpace(piece.Text())
		if r.From == "" || mentions(sql, r.From) || mentions(sql, r.To) {
			if sql, err = sources.Statement(sql); err != nil {
				return "", err
			}
		}
		body.WriteString(" " + sql + ";\n")
	}
	return body.String(), nil
}

// mentions reports whether a text has an identifier.
func mentions(sql, name string) bool {
	for t := range parse.Tokens(sql) {
		if strings.EqualFold(t.Name(), name) {
			return true
		}
	}
	return false
}

// parameters implements pgsql.Variables for a body that is only analyzed.
type parameters struct{ *routinedef.Routine }

func (p parameters) Has(path []string) (bool, error) {
	number, _ := p.Use(path)
	return number > 0, nil
}

func (p parameters) Use(path []string) (number int, t pgvalue.Type) {
	if len(path) > 1 && path[0] == p.Name {
		path = path[1:]
	}
	for i, input := range p.Inputs() {
		if input.Name != path[0] && path[0] != "$"+strconv.Itoa(i+1) {
			continue
		}
		fields := input.Type.Fields
		if len(path) == 1 {
			return i + 1, input.Type.Type
		}
		if at := slices.IndexFunc(fields, func(f pgvalue.Column) bool { return f.Name == path[1] }); at >= 0 {
			return i + 1, fields[at].Type
		}
	}
	return 0, t
}

func (parameters) Value(int) datum.Value { return datum.Value{} }
