package pgcatalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
)

// address identifies an object or a column in pg_depend.
type address struct {
	catalog string
	oid     uint32
	column  int16
}

func (c *class) address(column int16) address { return address{"pg_class", c.oid, column} }

func (r *rows) depends(from, on address, kind string) {
	r.add("classid", catalogOID(from.catalog), "objid", from.oid, "objsubid", from.column,
		"refclassid", catalogOID(on.catalog), "refobjid", on.oid, "refobjsubid", on.column, "deptype", kind)
}

func pgDepend(s *snapshot, r *rows) {
	s.triggerDependencies(r)
	s.queueDependencies(r)
	s.cron.dependencies(s, r)
	classes, constraints, types := s.neighbors(r.wanted)
	for _, c := range classes {
		if c.builtin == nil && c.index == nil {
			s.classDependencies(r, c)
			s.columnDependencies(r, c)
		} else if ix := c.index; ix != nil && (ix.key == nil || ix.key.IsIndex) {
			for _, column := range partNumbers(ix.of.table, ix.parts) {
				r.depends(c.address(0), ix.of.address(column), "a")
			}
		}
	}
	if r.wanted == nil || r.wanted.column == "refobjid" {
		s.routineDependencies(r)
	}
	if r.wanted == nil { // these name no class
		s.callDependencies(r)
	}
	for _, k := range constraints {
		own := address{"pg_constraint", k.oid, 0}
		for _, column := range partNumbers(k.of.table, k.parts()) {
			r.depends(own, k.of.address(column), "a")
		}
		if k.index != nil {
			r.depends(k.index.address(0), own, "i")
		} else if ix := s.supportingIndex(k); ix != nil {
			r.depends(own, ix.address(0), "n")
			for _, column := range partNumbers(k.target.Table, k.referenced()) {
				r.depends(own, address{"pg_class", tableOID(k.target.Table), column}, "n")
			}
		}
	}
	s.typeDependencies(r, types)
	for _, e := range s.enums {
		own := address{"pg_type", enumType(e).OID, 0}
		r.depends(own, address{"pg_namespace", s.schemaOID(e.Namespace), 0}, "n")
		r.depends(address{"pg_type", enumType(e).Array().OID, 0}, own, "i")
	}
}

// neighbors returns the objects whose dependencies can name the class that a key means.
func (in *inventory) neighbors(k *lookupKey) ([]*class, []*constraint, []*definedType) {
	if k == nil {
		return in.classes, in.constraints, in.defined
	}
	c := in.meant(k)[0]
	t, types := c.table, when(in.rowTypeOID(c) != 0, []*definedType{c.rowType})
	if k.column == "objid" && c.index != nil {
		return []*class{c}, c.index.of.constraints, nil
	} else if k.column == "objid" {
		return []*class{c}, nil, types
	}
	var users []*catalog.Table
	if c.index != nil {
		t = c.index.of.table
	} else if c.sequence != nil {
		users = in.source.TablesUsing(c.sequence)
	}
	names := func(u catalog.ViewUse) bool { return u.Namespace == c.namespace && u.Name == c.name }
	classes := filtered(in.classes, func(o *class) bool {
		return o == c || o.index != nil && o.index.of == c || o.query != nil && slices.ContainsFunc(o.query.Uses, names) ||
			o.sequence != nil && t != nil && o.sequence.Table == t.ID || slices.Contains(users, o.table)
	})
	constraints := filtered(in.constraints, func(o *constraint) bool { return o.of == c || o.kind == "f" && o.target.Table == t })
	return classes, constraints, types
}

func (s *snapshot) classDependencies(r *rows, c *class) {
	r.depends(c.address(0), address{"pg_namespace", s.schemaOID(c.namespace), 0}, "n")
	if c.query != nil {
		rule := address{"pg_rewrite", ruleOID(c), 0}
		r.depends(rule, c.address(0), "i")
		for _, source := range s.sources(c) {
			r.depends(rule, source.address(0), "n")
		}
		for _, k := range s.neededKeys(c) {
			r.depends(rule, address{"pg_constraint", k.oid, 0}, "n")
		}
	}
	if q := c.sequence; q != nil && q.Table != 0 {
		if owner, ok := s.objects[firstUserOID+uint32(q.Table)].(*class); ok {
			r.depends(c.address(0), owner.address(columnNumber(owner.table.Schema(), q.Column)), either(q.Identity, "i", "a"))
		}
	}
	if t := c.table; t != nil && (t.Topic != nil || t.IsQueue() && !s.dumpsAsQueue(t)) {
		r.depends(c.address(0), address{"pg_extension", extensionOID, 0}, "e")
	}
}

// Grouping describes a view whose GROUP BY relies on primary keys. A dump first creates a placeholder for
// it, and PostgreSQL replaces that only by a query with exactly the same types.
type Grouping struct {
	Keys  []catalog.ViewUse // the tables of those keys
	Types []pgvalue.Type    // of the columns in PostgreSQL
}

// dumpedColumns is columnsOf with the types of a Grouping.
func (s *snapshot) dumpedColumns(c *class) []Column {
	all := s.columnsOf(c)
	if c.query == nil || c.table != nil || !s.showsQuery(c) {
		return all
	}
	if types := s.Grouping(c.query.Query).Types; len(types) == len(all) {
		for i := range all {
			all[i].Type = types[i]
		}
	}
	return all
}

// neededKeys returns the primary keys that a dump must create before the query of c.
func (s *snapshot) neededKeys(c *class) (all []*constraint) {
	if !s.showsQuery(c) {
		return nil
	}
	for _, u := range s.Grouping(c.query.Query).Keys {
		table := s.classIn(u.Namespace, u.Name)
		for _, k := range s.constraints {
			if k.of == table && k.kind == "p" && !slices.Contains(all, k) {
				all = append(all, k)
			}
		}
	}
	return all
}

func (s *snapshot) columnDependencies(r *rows, c *class) {
	for _, a := range s.columnsOf(c) {
		if t, _ := c.declared(a); t.UserName() != nil {
			r.depends(c.address(a.Number), address{"pg_type", t.DeclaredOID(), 0}, "n")
		}
		if stored := c.stored(a); c.hasDefault(stored) {
			own := address{"pg_attrdef", defaultOID(c, a), 0}
			r.depends(own, c.address(a.Number), either(stored.Generated != nil, "i", "a"))
			if q := s.Catalog.SequenceByID(stored.Sequence()); q != nil && s.classIn(q.Namespace, q.Name) != nil {
				r.depends(own, s.classIn(q.Namespace, q.Name).address(0), "n")
			}
		}
	}
}
