package pgcatalog

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
)

func pgAttribute(s *snapshot, r *rows) {
	for _, c := range r.classes(allKinds) {
		next := int16(1)
		for _, a := range s.dumpedColumns(c) {
			for ; next < a.Number; next++ {
				r.add("attrelid", c.oid, "attname", fmt.Sprintf("........pg.dropped.%d........", next), "attnum", next, "attlen", -1,
					"atttypmod", -1, "attalign", "i", "attstorage", "p", "attisdropped", true, "attislocal", true)
			}
			next++
			d, stored := a.Type.Definition(), c.stored(a)
			declared, modifier := c.declared(a)
			r.add("attrelid", c.oid, "attname", catalog.UnescapedName(a.Name), "atttypid", declared.DeclaredOID(), "attstattarget", -1, "attlen", d.Length, "attnum", a.Number,
				"attndims", when(a.Type.IsArray(), 1), "attcacheoff", -1, "atttypmod", modifier, "attbyval", byValue(d),
				"attalign", alignment(d), "attstorage", storage(d), "attnotnull", a.NotNull && c.query == nil, "atthasdef", c.hasDefault(stored),
				"attidentity", when(stored.Identity() != "", either(stored.Identity() == "ALWAYS", "a", "d")),
				"attgenerated", when(stored.Generated != nil, "s"), "attislocal", true, "attcollation", collation(d), "attacl", s.columnACL(c, stored))
		}
		if s.dumpsOwners(c.table) {
			d := pgvalue.Builtin(pgvalue.Text).Definition()
			r.add("attrelid", c.oid, "attname", catalog.UserColumn, "atttypid", d.OID, "attstattarget", -1, "attlen", d.Length, "attnum", next,
				"attcacheoff", -1, "atttypmod", -1, "attalign", alignment(d), "attstorage", storage(d), "attcollation", collation(d))
		}
	}
}

// dumpsOwners reports whether pg_dump sees the column _user of t, which may be nil. The column is not
// attislocal, so pg_dump copies its values but omits it from CREATE TABLE.
func (s *snapshot) dumpsOwners(t *catalog.Table) bool {
	return s.Dumping && !s.HidesOptions && t != nil && t.Kind == catalog.User && t.Derived == nil && s.Caller.SeesAllUsers()
}

// hasDefault reports whether a column has a row in pg_attrdef.
func (c *class) hasDefault(stored *row.Column) bool {
	return c.query == nil && (stored.Generated != nil || stored.Default != nil && !stored.Default.OfDomain && stored.Identity() == "")
}

func defaultOID(c *class, a Column) uint32 { return hashedOID("default", c.oid, a.Number) }

func pgAttrdef(s *snapshot, r *rows) {
	for _, c := range r.tables() {
		for _, a := range s.columnsOf(c) {
			if c.hasDefault(c.stored(a)) {
				r.add("oid", defaultOID(c, a), "adrelid", c.oid, "adnum", a.Number,
					"adbin", s.nodeTree(func(s *snapshot, pretty bool) string { return s.columnDefault(c, a, pretty) }, "default", c.oid, a.Number))
			}
		}
	}
}

func standardColumns(s *snapshot, r *rows) {
	for _, c := range r.classes("rv") {
		for _, a := range s.columnsOf(c) {
			stored := c.stored(a)
			if c.table != nil && !authorize.For(s.Catalog, s.Caller).ColumnRights(c.table).Has(rights.ColumnPrivileges, stored) {
				continue
			}
			r.add("table", s.standard(c), "column_name", catalog.UnescapedName(a.Name), "ordinal_position", a.Number, "is_nullable", !a.NotNull,
				"dtd_identifier", a.Number, "is_self_referencing", false, "is_identity", stored.Identity() != "", "identity_cycle", false,
				"is_generated", either(stored.Generated != nil, "ALWAYS", "NEVER"), "is_updatable", c.table != nil,
				"udt", standardName{s.Schema(typeNamespace(a.Type)), a.Type.Definition().Name})
			if domains := stored.Type.Domains(); domains != nil {
				_, u := s.Catalog.Types().UserType(domains[0].Namespace, domains[0].Name)
				r.set("domain", standardName{s.Schema(domains[0].Namespace), domains[0].Name}, "is_nullable", !a.NotNull && (u == nil || !u.NotNull))
			}
			if setStandardType(r, a.Type); c.hasDefault(stored) {
				r.set(either(stored.Generated != nil, "generation_expression", "column_default"),
					lazy(func() (any, error) { return s.columnDefault(c, a, false), nil }))
			} else if q := s.Catalog.SequenceByID(stored.Sequence()); q != nil {
				r.set("identity_generation", stored.Identity(), "identity_start", q.Start, "identity_increment", q.Counter.Increment,
					"identity_maximum", q.Counter.Max, "identity_minimum", q.Counter.Min, "identity_cycle", q.Counter.Cycle)
			}
		}
	}
}

// setStandardType sets the columns with which information_schema describes a type.
func setStandardType(r *rows, t pgvalue.Type) {
	r.set("data_type", either(t.IsArray(), "ARRAY", either(t.UserName() != nil || t.OID == pgvalue.Citext, "USER-DEFINED", t.String())))
	switch limited := t.Modifier() >= 0; t.OID {
	case pgvalue.Text, pgvalue.Varchar, pgvalue.BPChar:
		r.set("character_maximum_length", when[any](limited, t.Held.Width), "character_octet_length", either(limited, utf8.UTFMax*t.Held.Width, 1<<30))
	case pgvalue.Int2, pgvalue.Int4, pgvalue.Int8:
		r.set("numeric_precision", 8*t.Definition().Length, "numeric_precision_radix", 2, "numeric_scale", 0)
	case pgvalue.Float4, pgvalue.Float8:
		r.set("numeric_precision", either(t.OID == pgvalue.Float4, 24, 53), "numeric_precision_radix", 2)
	case pgvalue.Bit, pgvalue.VarBit:
		r.set("character_maximum_length", when[any](limited, t.Modifier()))
	case pgvalue.Numeric:
		digits := t.Modifier() - 4 // without its header
		r.set("numeric_precision", when[any](limited, digits>>16), "numeric_precision_radix", 10, "numeric_scale", when[any](limited, uint16(digits)))
	case pgvalue.Date:
		r.set("datetime_precision", 0)
	case pgvalue.Interval:
		modifier := t.Held.IntervalModifier()
		digits, declared := modifier.Digits()
		r.set("datetime_precision", either(declared, digits, 6), "interval_type", when[any](modifier.Fields() != "", strings.ToUpper(strings.TrimSpace(modifier.Suffix()))))
	case pgvalue.Time, pgvalue.Timestamp, pgvalue.TimestampTZ:
		r.set("datetime_precision", either(limited, t.Modifier(), 6))
	}
}
