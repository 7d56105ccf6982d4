package pgcatalog

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/parse"
)

// types returns the rows of pg_type, or at least those that a key may mean.
func (in *inventory) types(k *lookupKey) (all []pgvalue.Type) {
	if k != nil && k.name == "" {
		t := in.typeOf(k.oid)
		return when(t.OID != 0, []pgvalue.Type{t})
	}
	mayMean := func(name string) bool { return k == nil || strings.HasSuffix(k.name, name) } // or its array type
	for _, d := range pgvalue.Definitions {
		if mayMean(d.Name) && (d.OID != pgvalue.Citext || in.hasCitext) {
			all = append(append(all, pgvalue.Builtin(d.OID)), when(d.Array != 0, []pgvalue.Type{pgvalue.Builtin(d.Array)})...)
		}
	}
	for _, e := range in.enums {
		if mayMean(e.Name) {
			all = append(all, enumType(e), enumType(e).Array())
		}
	}
	for _, t := range in.defined {
		if mayMean(t.UserName().Name) {
			all = append(append(all, t.Type), when(t.domain == nil, []pgvalue.Type{t.Array()})...)
		}
	}
	return all
}

// typeOf returns the zero Type for an unknown OID.
func (in *inventory) typeOf(oid uint32) pgvalue.Type {
	if t, ok := in.objects[oid].(*definedType); ok {
		return t.Type
	}
	t, ok := in.objects[oid].(pgvalue.Type)
	return either(ok, t, pgvalue.Builtin(oid))
}

func typeNamespace(t pgvalue.Type) string {
	if n := t.UserName(); n != nil {
		return n.Namespace
	}
	return pgCatalog
}

func pgType(s *snapshot, r *rows) {
	preferred := []uint32{pgvalue.Bool, pgvalue.Text, pgvalue.OID, pgvalue.Float8, pgvalue.TimestampTZ, pgvalue.Interval, pgvalue.Inet}
	for _, t := range s.types(r.wanted) {
		d, namespace := definitionOf(t), typeNamespace(t)
		r.add("oid", d.OID, "typname", d.Name, "typnamespace", s.schemaOID(namespace), "typowner", RoleOID(s.ownerOf(rights.Object{Schema: namespace})),
			"typlen", d.Length, "typbyval", byValue(d), "typtype", cmp.Or(typeKinds[d.Category], "b"),
			"typcategory", string(d.Category), "typispreferred", slices.Contains(preferred, d.OID), "typisdefined", true, "typdelim", ",",
			"typelem", d.Element, "typarray", d.Array, "typalign", alignment(d), "typstorage", storage(d), "typtypmod", -1, "typcollation", collation(t.Definition()),
			"typsubscript", when(d.Element != 0, procOID(subscriptHandler)))
		for i, name := range procsOf(t.Definition()) {
			r.set([]string{"typinput", "typoutput", "typreceive", "typsend"}[i], procOID(name))
		}
		if defined, ok := s.objects[d.OID].(*definedType); ok {
			s.setDefinedType(r, defined)
		} else if e := t.Held.BaseEnum(); e != nil && s.Catalog.Types().EnumOwner(e) != nil {
			r.set("typowner", RoleOID(s.Catalog.Types().EnumOwner(e).Owner))
		}
	}
	addPseudoTypes(r)
}

// typeKinds has the typtype of the categories that are not base types.
var typeKinds = map[byte]string{'C': "c", 'E': "e", 'P': "p", 'X': "p", 'R': "r"}

func pgRange(_ *snapshot, r *rows) {
	for _, d := range pgvalue.Definitions {
		if d.Category == 'R' {
			r.add("rngtypid", d.OID, "rngsubtype", pgvalue.Builtin(d.OID).Subtype().OID)
		}
	}
}

func byValue(d pgvalue.Definition) bool {
	return d.Length > 0 && d.Length <= 8 && d.OID != pgvalue.MACAddr
}

func alignment(d pgvalue.Definition) string {
	switch {
	case d.Element != 0:
		return either(d.Element < firstUserOID && alignment(pgvalue.Builtin(d.Element).Definition()) == "d", "d", "i")
	case d.Category == 'R':
		return alignment(pgvalue.Builtin(d.OID).Subtype().Definition())
	case d.Length == 8 || d.OID == pgvalue.Interval || d.OID == pgvalue.TimeTZ || d.OID == pgvalue.Record || d.Category == 'C':
		return "d"
	case d.Length == 1 || d.Length >= 16 || d.OID == pgvalue.Unknown:
		return "c"
	}
	return either(d.Length == 2, "s", "i")
}

func storage(d pgvalue.Definition) string {
	return either(d.Length != -1 || d.Element != 0 && d.Array != 0, "p", either(d.OID == pgvalue.Numeric || d.Category == 'I', "m", "x"))
}

func collation(d pgvalue.Definition) uint32 {
	switch cmp.Or(d.Element, d.OID) {
	case pgvalue.Text, pgvalue.Varchar, pgvalue.BPChar, pgvalue.NodeTree, pgvalue.Citext:
		return defaultCollation
	case pgvalue.Name:
		return cCollation
	}
	return 0
}

func pgEnum(s *snapshot, r *rows) {
	for _, e := range s.enums {
		if !r.wanted.is(enumType(e).OID, "") {
			continue
		}
		for i, label := range e.Labels {
			r.add("oid", hashedOID("label", e.Namespace, e.Name, e.Ranks[i]), "enumtypid", enumType(e).OID, "enumsortorder", i+1, "enumlabel", label)
		}
	}
}

// family returns the name that the support functions and the operator class of a type begin with.
func family(d pgvalue.Definition) string {
	return either(d.Category == 'E', "enum", either(d.Element != 0 && d.Array == 0, "array", either(d.Category == 'C', "record", d.Name)))
}

// procsOf returns the input, output, receive and send functions, by which drivers classify a type.
func procsOf(d pgvalue.Definition) []string {
	name := either(d.Category == 'R', "range", family(d))
	if strings.IndexByte("CDTPEIRV", d.Category) >= 0 || slices.Contains([]string{"array", "macaddr", "numeric", "uuid", "json", "jsonb", "jsonpath", "pg_node_tree"}, name) {
		name += "_"
	}
	return []string{name + "in", name + "out", name + "recv", name + "send"}
}

const (
	subscriptHandler = "array_subscript_handler"
	firstProcOID     = 7000
)

var procs = sync.OnceValue(func() []string {
	all := []string{subscriptHandler}
	for _, d := range append([]pgvalue.Definition{{Category: 'E'}, {Name: "array"}}, pgvalue.Definitions...) {
		if names := procsOf(d); !slices.Contains(all, names[0]) {
			all = append(all, names...)
		}
	}
	return append(all, "domain_in", "domain_recv")
})

// procOID returns 0 for an unknown name.
func procOID(name string) uint32 {
	i := slices.Index(procs(), name)
	return when(i >= 0, uint32(firstProcOID+i))
}

func procName(oid uint32) string {
	if i := oid - firstProcOID; int(i) < len(procs()) {
		return procs()[i]
	}
	return ""
}

func pgProc(s *snapshot, r *rows) {
	addLibraryProcs(r)
	s.addRoutines(r)
	for i, name := range procs() {
		if !r.wanted.is(uint32(firstProcOID+i), name) {
			continue
		}
		r.add("oid", firstProcOID+i, "proname", name, "pronamespace", catalogSchemaOID, "proowner", rootOID, "prolang", internalOID, "procost", 1,
			"prokind", "f", "proisstrict", true, "provolatile", "i", "proparallel", "s", "prosrc", name)
	}
}

func opclass(t pgvalue.Type) (oid uint32, name string) {
	const offset = 1000 // from the input function, which is as specific as the class
	d := either(t.OID == pgvalue.Varchar, pgvalue.Builtin(pgvalue.Text), t).Definition()
	return procOID(procsOf(d)[0]) + offset, family(d) + "_ops"
}

// specialClasses are the operator classes that are not the default of their type.
var specialClasses = []string{"text_pattern_ops", "varchar_pattern_ops", "bpchar_pattern_ops", "varchar_ops", "jsonb_path_ops", "gin_trgm_ops", "gist_trgm_ops"}

func isTrigramClass(name string) bool { return strings.HasSuffix(name, "_trgm_ops") }

func pgOpclass(s *snapshot, r *rows) {
	for _, name := range specialClasses {
		of, _, _ := strings.Cut(name, "_")
		method := either(of == "jsonb", "gin", "btree")
		if isTrigramClass(name) {
			method, of = of, "text"
		}
		r.add("oid", hashedOID("opclass", name), "opcmethod", indexMethods[method], "opcname", name,
			"opcnamespace", catalogSchemaOID, "opcowner", rootOID, "opcintype", pgvalue.Named(of).OID)
	}
	seen := map[uint32]bool{}
	for _, t := range s.types(nil) {
		if oid, name := opclass(t); !seen[oid] {
			seen[oid] = true
			r.add("oid", oid, "opcmethod", btreeOID, "opcname", name, "opcnamespace", catalogSchemaOID, "opcowner", rootOID, "opcintype", t.OID, "opcdefault", true)
		}
	}
}

// FormatType returns the SQL name of a type with a modifier, which may be -1.
func (v *View) FormatType(t pgvalue.Type, modifier int32) string {
	switch d := definitionOf(t); {
	case d.Element != 0 && d.Array == 0 && t.Domain == nil:
		return v.FormatType(t.Element(), modifier) + when(t.Element().OID != t.OID, "[]")
	case t.UserName() != nil:
		return either(v.isTypeVisible(t), Identifier(d.Name), v.Qualified(typeNamespace(t), d.Name))
	case t.OID == pgvalue.Citext && v.ExtensionQualifier(CitextExtension) != "":
		return Identifier(v.ExtensionQualifier(CitextExtension)) + "." + d.Name
	default:
		return t.Spell(modifier)
	}
}

// CastType is FormatType for the target of a cast, where character would mean a length of 1.
func (v *View) CastType(t pgvalue.Type, modifier int32) string {
	name := v.FormatType(t, modifier)
	if strings.TrimRight(name, "[]") == "character" {
		return strings.Replace(name, "character", "bpchar", 1)
	}
	if strings.TrimRight(name, "[]") == "bit" {
		return strings.Replace(name, "bit", `"bit"`, 1)
	}
	return name
}

func (v *View) isTypeVisible(t pgvalue.Type) bool {
	found, _ := v.Type("", definitionOf(t).Name) // a missing type has no OID
	return found.DeclaredOID() == t.DeclaredOID()
}

// parseType resolves the SQL name of a type.
func (v *View) parseType(text string) (pgvalue.Type, error) {
	var n *pg.TypeName
	if parse.CheckDepth(text) == nil {
		tree, _ := pg.Parse("DROP TYPE " + text) // an error leaves no statement
		if all := tree.GetStmts(); len(all) == 1 && len(all[0].Stmt.GetDropStmt().GetObjects()) == 1 {
			n = all[0].Stmt.GetDropStmt().Objects[0].GetTypeName()
		}
	}
	if n == nil {
		return pgvalue.Type{}, problem.New(problem.SyntaxError, "invalid type name %q", text)
	}
	names := append([]*pg.Node{nil}, n.Names...)
	t, err := v.Type(names[len(names)-2].GetString_().GetSval(), names[len(names)-1].GetString_().GetSval())
	return either(err == nil && len(n.ArrayBounds) > 0, t.Array(), t), err
}
