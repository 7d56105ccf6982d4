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
	array          any    // likewise; a pgvalue.Type
	domain         *catalog.UserType
}

// loadTypes also adds the types of hidden schemas that visible columns have.
func (l loader) loadTypes() {
	for _, o := range l.Catalog.Types().UserTypes() {
		visible := func(t *catalog.Table) bool { return l.objects[tableOID(t)] != nil }
		listed := slices.Contains(l.namespaces, o.Namespace)
		_, u := l.Catalog.Types().UserType(o.Namespace, o.Name)
		if u == nil || (!listed || l.hides(o)) && !slices.ContainsFunc(l.Catalog.Types().TablesOfType(o.Namespace, o.Name), visible) {
			continue
		}
		l.namespaces = append(l.namespaces, when(!listed, []string{o.Namespace})...)
		t := &definedType{Type: pgvalue.Of(u.Type), owner: o.Owner, comment: o.Comment, domain: when(o.Kind == catalog.DomainObject, u)}
		if t.domain == nil {
			object := rights.Object{Schema: o.Namespace, View: o.Name}
			t.class = l.addClass(&class{oid: o.ID + 1, namespace: o.Namespace, name: o.Name, kind: "c", owner: o.Owner, object: object, fields: t.Fields})
			t.class.rowType, t.array = t, t.Array()
		}
		l.addType(t)
	}
	for _, c := range l.classes {
		if c.rowType != nil && l.objects[c.rowType.OID] == nil {
			l.addType(c.rowType)
		}
	}
}

// rowTypeOf returns the type of the rows of a table or a view.
func rowTypeOf(c *class) *definedType {
	t := pgvalue.Composite(c.namespace, c.name, nil)
	return &definedType{Type: t, array: t.Array(), owner: c.owner, class: c}
}

// rowTypeOID returns reltype.
func (in *inventory) rowTypeOID(c *class) uint32 {
	if c.rowType == nil || in.objects[c.rowType.OID] != c.rowType {
		return 0
	}
	return c.rowType.OID
}

func (l loader) addType(t *definedType) {
	l.defined, l.objects[t.DeclaredOID()] = append(l.defined, t), t
	if t.domain == nil {
		l.objects[t.OID|1] = t.array
		return
	}
	for _, k := range t.domain.Checks {
		l.objects[t.checkOID(k)] = domainCheck{k, t}
	}
}

func (t *definedType) checkOID(k catalog.DomainExpression) uint32 {
	return hashedOID("constraint", t.DeclaredOID(), k.Name)
}

func (in *inventory) domains() []*definedType {
	return filtered(in.defined, func(t *definedType) bool { return t.domain != nil })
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
		r.set("typdefault", lazy(func() (any, error) { return t.defaultSQL(s), nil }),
			"typdefaultbin", s.nodeTree(func(s *snapshot, _ bool) string { return t.defaultSQL(s) }, "domain", t.DeclaredOID()))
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
				"conbin", s.nodeTree(func(s *snapshot, pretty bool) string { return s.domainCondition(t, k, pretty) }, "domain", t.DeclaredOID(), k.Name))
		}
	}
}

// domainCheck is a constraint of a domain.
type domainCheck struct {
	catalog.DomainExpression
	of *definedType
}

func (s *snapshot) domainCondition(t *definedType, k catalog.DomainExpression, pretty bool) string {
	n, _ := expr.Decode(k.Expr) // the server has encoded it
	d := Definition{Kind: DomainCheck, SQL: expr.SQL(n), Source: &expr.Source{SQL: k.SQL}, Pretty: pretty}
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

func (s *snapshot) typeDependencies(r *rows, types []*definedType) {
	for _, t := range types {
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
