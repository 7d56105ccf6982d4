package write

import (
	"bytes"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
)

// KeyParts resolves the parts and the condition of a key of t, or of the target of ON CONFLICT.
// Equal expressions get equal encodings.
func KeyParts(t *catalog.Table, nodes []expr.Node, condition expr.Node) (parts []catalog.KeyPart, where []byte, err error) {
	s := t.Schema()
	for _, n := range nodes {
		if c, plain := n.(expr.Column); plain {
			if place, ok := s.Column(c.Name); ok {
				parts = append(parts, ColumnPart(s.Columns[place]))
				continue
			}
		}
		_, encoded, err := StoredForm(s, n)
		if err != nil {
			return nil, nil, err
		}
		parts = append(parts, catalog.KeyPart{Expr: encoded})
	}
	if condition == nil {
		return parts, nil, nil
	}
	program, where, err := StoredForm(s, condition)
	if err == nil && program.Type().Kind != datum.Bool {
		err = problem.New(problem.TypeMismatch, "WHERE takes a condition, not %s", program.Type())
	}
	return parts, where, err
}

// ColumnPart returns the part by which a key or an index compares a column.
func ColumnPart(c row.Column) catalog.KeyPart {
	part := catalog.KeyPart{Column: c.ID}
	if c.Type.IgnoresCase() {
		part.Expr = expr.Encode(expr.Call{Name: "lower", Args: []expr.Node{expr.Column{Name: c.Name}}})
	}
	return part
}

// StoredForm compiles an expression of a key or an index, and returns its encoding too.
func StoredForm(s *row.Schema, n expr.Node) (*expr.Program, []byte, error) {
	n = s.Respell(n)
	program, err := expr.Compile(expr.Extend(n), s.Fields())
	if err != nil {
		return nil, nil, err
	}
	return program, expr.Encode(program.ToStore(n)), program.Misread()
}

// PerUser returns parts with the user column first, if t is a user table.
func PerUser(t *catalog.Table, parts []catalog.KeyPart) []catalog.KeyPart {
	if t.Kind != catalog.User {
		return parts
	}
	user := t.Schema().Columns[0].ID
	return append([]catalog.KeyPart{{Column: user}}, slices.DeleteFunc(parts, func(p catalog.KeyPart) bool { return p.Column == user })...)
}

// resolveArbiter finds the unique keys to which ON CONFLICT applies. There are none if it applies
// only to the primary key.
func (in *inserter) resolveArbiter() error {
	t := in.table
	if in.Conflict == nil && in.OnConflict == parse.ConflictUpdate {
		k := t.AddedPrimaryKey()
		if k == nil {
			return nil
		}
		in.Conflict = &parse.Key{Name: k.Name}
	}
	keys, err := in.conflictKeys()
	if err != nil {
		return err
	}
	if in.Conflict != nil && len(keys) == 0 {
		return in.errNoTarget()
	}
	for _, k := range keys {
		switch {
		case k.Deferrable:
			return problem.New(problem.Unsupported, "ON CONFLICT cannot use the deferrable constraint %q of %s", k.Name, t.QualifiedName())
		case k.ID != 0:
			in.arbiter.Keys = append(in.arbiter.Keys, k.ID)
		case in.Conflict != nil:
			return nil
		}
	}
	in.arbiter.Patches = in.OnConflict == parse.ConflictUpdate
	return nil
}

// conflictKeys returns the keys that match the target of ON CONFLICT, starting with the primary key.
func (in *inserter) conflictKeys() ([]*catalog.Key, error) {
	t, target := in.table, in.Conflict
	keys := slices.DeleteFunc(t.DeclaredKeys(), func(k *catalog.Key) bool { return !k.IsUnique() })
	if target == nil {
		return keys, nil
	}
	if target.Name != "" {
		return slices.DeleteFunc(keys, func(k *catalog.Key) bool { return k.Name != target.Name || k.IsIndex }), nil
	}
	condition, err := in.Fix(target.Where)
	if err != nil {
		return nil, err
	}
	parts, where, err := KeyParts(t, target.Parts, condition)
	parts, given := PerUser(t, parts), conjuncts(where)
	return slices.DeleteFunc(keys, func(k *catalog.Key) bool {
		return !isSubset(parts, k.Parts) || !isSubset(k.Parts, parts) || !isSubset(conjuncts(k.Where), given)
	}), in.Locate(err)
}

func conjuncts(where []byte) (all []catalog.KeyPart) {
	if where == nil {
		return nil
	}
	n, _ := expr.Decode(where) // KeyParts has encoded it
	for _, c := range expr.Conjuncts(expr.Rewrite(plan.Canonical(expr.Unmarked(expr.WithoutExactCasts(n))), withListedValues)) {
		all = append(all, catalog.KeyPart{Expr: []byte(expr.SQL(c))})
	}
	return all
}

// withListedValues computes the constants of IN, because the elements of an array have casts.
func withListedValues(n expr.Node) expr.Node {
	in, ok := n.(expr.In)
	if !ok {
		return n
	}
	in.List = slices.Clone(in.List)
	for i, item := range in.List {
		if cast, ok := item.(expr.Cast); ok && cast.Type.Enum != nil {
			item = cast.X
		}
		if v, err := expr.Constant(item); err == nil && !v.IsNull() {
			in.List[i] = expr.Literal{Value: datum.TextOf(v.String())}
		}
	}
	return in
}

func isSubset(some, all []catalog.KeyPart) bool {
	return !slices.ContainsFunc(some, func(p catalog.KeyPart) bool {
		return !slices.ContainsFunc(all, func(o catalog.KeyPart) bool { return o.Column == p.Column && sameExpression(o.Expr, p.Expr) })
	})
}

// sameExpression ignores whether the expressions were stored before feature.Safeguards.
func sameExpression(a, b []byte) bool {
	return bytes.Equal(a, b) || bytes.Equal(expr.EncodedWithoutExactCasts(a), expr.EncodedWithoutExactCasts(b))
}

func (in *inserter) errNoTarget() error {
	if in.Conflict.Name != "" {
		return problem.New(problem.UnknownConstraint, "%s has no unique constraint %q", in.table.QualifiedName(), in.Conflict.Name)
	}
	return problem.New(problem.NoConflictTarget, "no primary key, unique constraint or unique index of %s matches ON CONFLICT", in.table.QualifiedName()).
		WithHint("name all its columns or expressions, and the condition of a partial index")
}

// arbitrate adds the mutation that finds the row with which insert conflicts, if one is needed.
func (in *inserter) arbitrate(insert *mutation.Mutation) {
	if len(in.arbiter.Keys) == 0 || in.fires != nil {
		return
	}
	if in.Conflict != nil { // a conflict on the primary key is an error
		insert.Miss = mutation.Refuse
	}
	in.batch.Mutations = append(in.batch.Mutations, in.arbiter.Mutation(insert))
	in.bytes += len(insert.Row)
}

// keepsKey reports whether an assignment of DO UPDATE gives a key column the value that it has.
func (in *inserter) keepsKey(set parse.Set) bool {
	value, _ := set.Value.(expr.Column)
	name, excluded := strings.CutPrefix(value.Name, parse.ExcludedPrefix)
	place, ok := in.schema.Column(set.Column)
	return ok && strings.EqualFold(name, set.Column) && in.schema.IsKey(place) && (!excluded || len(in.arbiter.Keys) == 0) &&
		drafting.CheckAssignable(&in.schema.Columns[place]) == nil
}

// keyPrograms has the compiled expressions of a conflict target.
type keyPrograms map[string]*expr.Program

var errConflictTwice = problem.New(problem.Cardinality, "ON CONFLICT DO UPDATE cannot change a row twice").WithHint("remove the duplicates from the inserted rows")

// checkOnce refuses, in PostgreSQL's dialect or if rows move, a second row of DO UPDATE with the same conflict target.
func (in *inserter) checkOnce(insert *mutation.Mutation) error {
	if !in.Translated && in.mover == nil || len(in.Rows) == 1 {
		return nil
	}
	key := insert.Key
	if in.targets == nil {
		in.targets, in.programs = map[string]bool{}, keyPrograms{}
	}
	in.batch.targets, in.batch.twice = in.targets, errConflictTwice
	if len(in.arbiter.Keys) > 0 {
		r, err := in.table.DecodeRow(insert.Row)
		if err != nil {
			return err
		}
		v, err := in.table.ValueOf(in.table.KeyByID(in.arbiter.Keys[0]), &r, in.programs.evaluate)
		if key = v.Prefix; key == nil {
			return err
		}
	}
	if in.targets[string(key)] {
		return errConflictTwice
	}
	in.targets[string(key)] = true
	return nil
}

func (p keyPrograms) evaluate(t *catalog.Table, encoded []byte, r *row.Row) (_ datum.Value, err error) {
	program := p[string(encoded)]
	if program == nil {
		if program, err = expr.CompileStored(t.PartNode(catalog.KeyPart{Expr: encoded}), t.Fields()); err != nil {
			return datum.Value{}, err
		}
		p[string(encoded)] = program
	}
	return program.Eval(r)
}
