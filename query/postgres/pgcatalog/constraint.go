package pgcatalog

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/materializer/catalog"
)

// constraint is a row of pg_constraint.
type constraint struct {
	oid                 uint32
	name, kind, comment string
	of, index           *class
	key                 *catalog.Key // of a check, only Unproven is set
	check               *catalog.Constraint
	target              catalog.TableKey
}

var (
	constraintKinds = map[string]string{"c": "CHECK", "f": "FOREIGN KEY", "p": "PRIMARY KEY", "u": "UNIQUE"}
	actionLetters   = map[catalog.Action]string{catalog.NoAction: "a", catalog.Restrict: "r", catalog.Cascade: "c", catalog.SetNull: "n", catalog.SetDefault: "d"}
)

func (l loader) loadConstraints(c *class) {
	t := c.table
	add := func(k *constraint, id any) {
		oid := hashedOID("constraint", c.oid, id)
		k.of, k.oid = c, l.register(k, oid)
		l.constraints, c.constraints, c.reusable = append(l.constraints, k), append(c.constraints, k), c.reusable && k.oid == oid
	}
	for _, key := range t.DeclaredKeys() {
		k := &constraint{name: key.Name, kind: either(key.IsPrimary(), "p", "u"), comment: key.Comment, key: key}
		if key.ID == 0 && t.Derived != nil { // its query implies the key
			continue
		} else if key.IsUnique() {
			ix := &index{of: c, parts: keyParts(key, t.ShownParts(key)), declared: key, key: key}
			k.index = l.addIndex(key.ID, key.Name, when(key.IsIndex, key.Comment), ix)
		} else if k.kind, k.target = "f", l.Catalog.Target(t, key); k.target.Key == nil {
			c.reusable = false
			continue
		}
		if !key.IsIndex {
			add(k, key.ID)
		}
	}
	for _, check := range t.Checks {
		if check.Guard == nil && check.Domain == nil && check.NotNull == "" {
			c.checks++
			add(&constraint{name: check.Name, kind: "c", comment: check.Comment, key: &catalog.Key{Unproven: check.Unproven}, check: &check}, check.Name)
		}
	}
}

func keyParts(k *catalog.Key, places []int) []catalog.KeyPart {
	if len(places) == 0 { // one row for each user
		return k.Parts
	}
	return each(places, func(i int) catalog.KeyPart { return k.Parts[i] })
}

func columnParts(ids []uint32) []catalog.KeyPart {
	return each(ids, func(id uint32) catalog.KeyPart { return catalog.KeyPart{Column: id} })
}

func partNames(t *catalog.Table, parts []catalog.KeyPart) []string {
	return each(parts, func(p catalog.KeyPart) string { return t.ColumnOf(p).Name })
}

// parts returns the constrained columns.
func (k *constraint) parts() []catalog.KeyPart {
	t := k.of.table
	if k.check == nil {
		return keyParts(k.key, t.ShownParts(k.key))
	}
	return each(k.check.Columns(t.Schema()), func(name string) catalog.KeyPart {
		place, _ := t.Schema().Column(name)
		return catalog.KeyPart{Column: t.Schema().Columns[place].ID}
	})
}

func (k *constraint) referenced() []catalog.KeyPart {
	return keyParts(k.target.Key, k.key.References.Order)
}

// supportingIndex returns the index of a unique constraint or the one that a foreign key references, or nil.
func (in *inventory) supportingIndex(k *constraint) *class {
	if k.kind == "f" {
		return in.classIn(k.target.Table.Namespace, k.target.Key.Name)
	}
	return k.index
}

func pgConstraint(s *snapshot, r *rows) {
	s.domainConstraints(r)
	defer s.addTriggerConstraints(r)
	for _, k := range r.constraints() {
		r.add("oid", k.oid, "conname", k.name, "connamespace", s.schemaOID(k.of.namespace), "contype", k.kind, "condeferrable", k.key.Deferrable,
			"condeferred", k.key.Deferred, "convalidated", !k.key.Unproven, "conrelid", k.of.oid, "confupdtype", " ", "confdeltype", " ",
			"confmatchtype", " ", "conislocal", true, "connoinherit", k.check == nil, "conkey", partNumbers(k.of.table, k.parts()))
		if ix := s.supportingIndex(k); ix != nil {
			r.set("conindid", ix.oid)
		}
		if to := k.key.References; to != nil {
			r.set("confrelid", tableOID(k.target.Table), "confupdtype", actionLetters[to.OnUpdate], "confdeltype", actionLetters[to.OnDelete],
				"confmatchtype", either(to.MatchFull, "f", "s"), "confkey", partNumbers(k.target.Table, k.referenced()),
				"confdelsetcols", partNumbers(k.of.table, columnParts(to.Sets)))
		} else if k.check != nil {
			r.set("conbin", s.nodeTree(func(s *snapshot, pretty bool) string { return s.expression(k.of, k.check.Expr, k.check.Source, pretty) }, "check", k.oid))
		}
	}
}

func (s *snapshot) constraintDefinition(k *constraint, pretty bool) string {
	sql := constraintKinds[k.kind] + when(k.key.NullsEqual, " NULLS NOT DISTINCT") + " "
	if k.check != nil {
		sql += "(" + s.expression(k.of, k.check.Expr, k.check.Source, pretty) + ")"
	} else {
		sql += identifierList(partNames(k.of.table, k.parts())) + includeClause(k.of.table, k.key)
	}
	if to, parent := k.key.References, k.target.Table; to != nil {
		sql += " REFERENCES " + s.relationName(parent.Namespace, parent.Name) + identifierList(partNames(parent, k.referenced())) +
			when(to.MatchFull, " MATCH FULL") + when(to.OnUpdate != catalog.NoAction, " ON UPDATE "+string(to.OnUpdate)) +
			when(to.OnDelete != catalog.NoAction, " ON DELETE "+string(to.OnDelete)) +
			when(to.Sets != nil, " "+identifierList(partNames(k.of.table, columnParts(to.Sets))))
	}
	return sql + when(k.key.Deferrable, " DEFERRABLE") + when(k.key.Deferred, " INITIALLY DEFERRED") + when(k.key.Unproven, " NOT VALID")
}

func (s *snapshot) constraintName(k *constraint) standardName {
	return standardName{s.Schema(k.of.namespace), k.name}
}

// eachNotNull calls f for the NOT NULL constraints, which information_schema shows as checks.
func (s *snapshot) eachNotNull(r *rows, f func(name standardName, c *class, column string)) {
	tables := r.tables()
	if k := r.wanted; k != nil && k.column == "constraint_name" {
		_, rest, _ := strings.Cut(k.name, "_")
		oid, _, _ := strings.Cut(rest, "_")
		c, _ := s.objects[uint32(number(oid))].(*class)
		tables = when(c != nil && c.table != nil, []*class{c})
	}
	for _, c := range tables {
		for _, a := range s.columnsOf(c) {
			if a.NotNull && c.query == nil {
				f(standardName{s.Schema(c.namespace), fmt.Sprintf("%d_%d_%d_not_null", s.schemaOID(c.namespace), c.oid, a.Number)}, c, a.Name)
			}
		}
	}
}

func tableConstraints(s *snapshot, r *rows) {
	for _, k := range r.constraints() {
		r.add("constraint", s.constraintName(k), "table", s.standard(k.of), "constraint_type", constraintKinds[k.kind], "enforced", true,
			"is_deferrable", k.key.Deferrable, "initially_deferred", k.key.Deferred, "nulls_distinct", when[any](k.kind == "u", !k.key.NullsEqual))
	}
	s.eachNotNull(r, func(name standardName, c *class, _ string) {
		r.add("constraint", name, "table", s.standard(c), "constraint_type", "CHECK", "enforced", true, "is_deferrable", false, "initially_deferred", false)
	})
}

func checkConstraints(s *snapshot, r *rows) {
	for _, k := range r.constraints() {
		if k.check != nil {
			clause := func() (any, error) { return strings.TrimPrefix(s.constraintDefinition(k, false), "CHECK "), nil }
			r.add("constraint", s.constraintName(k), "check_clause", lazy(clause))
		}
	}
	s.eachNotNull(r, func(name standardName, _ *class, column string) {
		r.add("constraint", name, "check_clause", column+" IS NOT NULL")
	})
}

func keyColumnUsage(s *snapshot, r *rows) {
	for _, k := range r.constraints() {
		for i, name := range when(k.check == nil, partNames(k.of.table, k.parts())) {
			r.add("constraint", s.constraintName(k), "table", s.standard(k.of), "column_name", catalog.UnescapedName(name), "ordinal_position", i+1)
			if to := k.key.References; to != nil && i < len(to.Order) {
				r.set("position_in_unique_constraint", slices.Index(k.target.Table.ShownParts(k.target.Key), to.Order[i])+1)
			}
		}
	}
}

func constraintColumnUsage(s *snapshot, r *rows) {
	for _, k := range r.constraints() {
		c, parts := k.of, k.parts()
		if k.kind == "f" {
			c, parts = s.classIn(k.target.Table.Namespace, k.target.Table.Name), k.referenced()
		}
		for _, p := range when(c != nil, parts) {
			r.add("table", s.standard(c), "column_name", catalog.UnescapedName(c.table.ColumnOf(p).Name), "constraint", s.constraintName(k))
		}
	}
}

func referentialConstraints(s *snapshot, r *rows) {
	for _, k := range r.constraints() {
		if to := k.key.References; to != nil {
			r.add("constraint", s.constraintName(k), "match_option", either(to.MatchFull, "FULL", "NONE"),
				"update_rule", cmp.Or(to.OnUpdate, "NO ACTION"), "delete_rule", cmp.Or(to.OnDelete, "NO ACTION"))
			if ix := s.supportingIndex(k); ix != nil && !k.target.Key.IsIndex {
				r.set("unique_constraint", s.standard(ix))
			}
		}
	}
}
