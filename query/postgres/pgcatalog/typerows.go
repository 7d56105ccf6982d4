package pgcatalog

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// definedType is a domain, a composite type or the row type of a relation.
type definedType struct {
	pgvalue.Type
	owner, comment string
	class          *class // unless it is a domain
	domain         *catalog.UserType
}

// loadTypes also adds the types of hidden schemas that visible columns have.
func (s *snapshot) loadTypes() {
	for _, o := range s.Catalog.UserTypes() {
		visible := func(t *catalog.Table) bool { return s.objects[tableOID(t)] != nil }
		listed := slices.Contains(s.namespaces, o.Namespace)
		_, u := s.Catalog.UserType(o.Namespace, o.Name)
		if u == nil || (!listed || s.hides(o)) && !slices.ContainsFunc(s.Catalog.TablesOfType(o.Namespace, o.Name), visible) {
			continue
		}
		s.namespaces = append(s.namespaces, when(!listed, []string{o.Namespace})...)
		t := &definedType{Type: pgvalue.Of(u.Type), owner: o.Owner, comment: o.Comment, domain: when(o.Kind == catalog.DomainObject, u)}
		if t.domain == nil {
			object := rights.Object{Schema: o.Namespace, View: o.Name}
			t.class = s.addClass(&class{oid: o.ID + 1, namespace: o.Namespace, name: o.Name, kind: "c", owner: o.Owner, object: object, fields: t.Fields})
		}
		s.addType(t)
	}
	for _, c := range s.ofKind("rvm") {
		if t := pgvalue.Composite(c.namespace, c.name, nil); c.builtin == nil && s.objects[t.OID] == nil {
			s.addType(&definedType{Type: t, owner: c.owner, class: c})
		}
	}
}

func (s *snapshot) addType(t *definedType) {
	s.defined, s.objects[t.DeclaredOID()] = append(s.defined, t), t
	if t.domain == nil {
		t.class.rowType, s.objects[t.Array().OID] = t.OID, t.Array()
		return
	}
	for _, k := range t.domain.Checks {
		s.objects[t.checkOID(k)] = domainCheck{k, t}
	}
}

func (t *definedType) checkOID(k catalog.DomainExpression) uint32 {
	return hashedOID("constraint", t.DeclaredOID(), k.Name)
}

func (s *snapshot) domains() []*definedType {
	return slices.DeleteFunc(slices.Clone(s.defined), func(t *definedType) bool { return t.domain == nil })
}

// setDefinedType completes a row of pg_type.
func (s *snapshot) setDefinedType(r *rows, t *definedType) {
	r.set("typowner", RoleOID(t.owner))
	if t.domain == nil {
		r.set("typrelid", t.class.oid)
		return
	}
	base := pgvalue.Of(t.domain.Base())
	r.set("typtype", "d", "typnotnull", t.domain.NotNull, "typbasetype", base.DeclaredOID(), "typtypmod", modifierOf(base), "typndims", when(t.IsArray(), 1),
		"typinput", procOID("domain_in"), "typreceive", procOID("domain_recv"))
	if d := t.domain.Default; d != nil {
		r.set("typdefault", t.defaultSQL(s), "typdefaultbin", s.nodeTree(func(bool) string { return t.defaultSQL(s) }))
	}
}

func (t *definedType) defaultSQL(s *snapshot) string {
	return s.written(cmp.Or(t.domain.Default, new(catalog.DomainExpression)).SQL, pgvalue.Of(t.domain.Type.WithoutDomain()), false)
}

// modifierOf is Type.Modifier, but a domain has none.
func modifierOf(t pgvalue.Type) int32 { return either(t.Domain != nil, -1, t.Modifier()) }

// declared returns the type of a column with what only the catalog shows of it.
func (c *class) declared(a Column) (_ pgvalue.Type, modifier int32) {
	const microsecondDigits = 6
	stored, t := c.stored(a), a.Type
	t.Domain = pgvalue.Of(stored.Type).Domain
	return t, either(stored.Spelling == datum.Microseconds, microsecondDigits, modifierOf(t))
}

func (s *snapshot) domainConstraints(r *rows) {
	for _, t := range s.domains() {
		for _, k := range t.domain.Checks {
			r.add("oid", t.checkOID(k), "conname", k.Name, "connamespace", s.schemaOID(t.Domain.Namespace), "contype", "c", "convalidated", !k.NotValid,
				"contypid", t.DeclaredOID(), "confupdtype", " ", "confdeltype", " ", "confmatchtype", " ", "conislocal", true,
				"conbin", s.nodeTree(func(pretty bool) string { return s.domainCondition(t, k, pretty) }))
		}
	}
}

// domainCheck is a constraint of a domain.
type domainCheck struct {
	catalog.DomainExpression
	of *definedType
}

func (s *snapshot) domainCondition(t *definedType, k catalog.DomainExpression, pretty bool) string {
	d := Definition{Kind: DomainCheck, Source: &expr.Source{SQL: k.SQL}, Pretty: pretty}
	return s.restate(nil, d, pgvalue.Column{Type: pgvalue.Of(t.domain.Type.WithoutDomain())})
}

func standardDomainRows(s *snapshot, r *rows) {
	for _, t := range s.domains() {
		base := pgvalue.Of(t.domain.Base())
		r.add("domain", standardName{s.Schema(t.Domain.Namespace), t.Domain.Name}, "domain_default", t.defaultSQL(s), "dtd_identifier", 1,
			"udt", standardName{s.Schema(typeNamespace(base)), definitionOf(base).Name})
		setStandardType(r, base)
	}
}

func (s *snapshot) typeDependencies(r *rows) {
	for _, t := range s.defined {
		own := address{"pg_type", t.DeclaredOID(), 0}
		if t.domain == nil {
			r.depends(address{"pg_type", t.Array().OID, 0}, own, "i")
		}
		switch {
		case t.domain != nil:
			s.domainDependencies(r, t, own)
		case t.class.kind == "c":
			r.depends(t.class.address(0), own, "i")
		default:
			r.depends(own, t.class.address(0), "i")
			continue
		}
		r.depends(own, address{"pg_namespace", s.schemaOID(typeNamespace(t.Type)), 0}, "n")
	}
}

func (s *snapshot) domainDependencies(r *rows, t *definedType, own address) {
	if base := pgvalue.Of(t.domain.Base()); base.UserName() != nil {
		r.depends(own, address{"pg_type", base.DeclaredOID(), 0}, "n")
	}
	for _, id := range cmp.Or(t.domain.Default, new(catalog.DomainExpression)).Functions {
		r.depends(own, address{"pg_proc", id, 0}, "n")
	}
	for _, k := range t.domain.Checks {
		r.depends(address{"pg_constraint", t.checkOID(k), 0}, own, "a")
		for _, id := range k.Functions {
			r.depends(own, address{"pg_proc", id, 0}, "n")
		}
	}
}
