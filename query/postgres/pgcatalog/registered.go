package pgcatalog

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
)

// registered is a type such as regclass, whose values are OIDs that are written as names.
type registered struct {
	find func(s *snapshot, text string) (uint32, error)
	name func(s *snapshot, oid uint32) string // "" for an unknown OID
}

var regClass = registered{
	func(s *snapshot, text string) (uint32, error) {
		c, err := s.parseClass(text)
		return cmp.Or(c, new(class)).oid, err
	},
	func(s *snapshot, oid uint32) string {
		if c, ok := s.objects[oid].(*class); ok {
			return s.relationName(c.namespace, c.name)
		}
		return ""
	},
}

var regType = registered{
	func(s *snapshot, text string) (uint32, error) {
		if oid := pseudoTypes[strings.TrimPrefix(text, pgCatalog+".")]; oid != 0 {
			return oid, nil
		}
		t, err := s.parseType(text)
		return t.DeclaredOID(), err
	},
	func(s *snapshot, oid uint32) string {
		return cmp.Or(pseudoTypeName(oid), s.FormatType(s.typeOf(oid), -1))
	},
}

var (
	regProc      = registered{findProc, func(s *snapshot, oid uint32) string { return s.routineName(oid, false) }}
	regProcedure = registered{findProc, func(s *snapshot, oid uint32) string { return s.routineName(oid, true) }}
)

func findProc(s *snapshot, text string) (uint32, error) {
	if oid := cmp.Or(s.findBuiltinProc(text), s.parseRoutine(text)); oid != 0 {
		return oid, nil
	}
	return 0, problem.New(problem.UnknownFunction, "function %q does not exist", text)
}

var regNamespace = registered{
	func(s *snapshot, text string) (uint32, error) {
		first, name, err := splitName(text)
		namespace := s.Namespace(dotted(first, name))
		return s.schemaOID(namespace), cmp.Or(err, when(!slices.Contains(s.namespaces, namespace), missingSchema(name)))
	},
	func(s *snapshot, oid uint32) string {
		namespace := s.namespaceOf(oid)
		return when(namespace != "", Identifier(s.Schema(namespace)))
	},
}

var regRole = registered{
	func(s *snapshot, text string) (uint32, error) {
		first, name, err := splitName(text)
		return RoleOID(name), cmp.Or(err, when(s.knownRoles()[RoleOID(name)] != dotted(first, name), undefined("role", name)))
	},
	func(s *snapshot, oid uint32) string {
		name := s.knownRoles()[oid]
		return when(name != "", Identifier(name))
	},
}

func (r registered) input(s *snapshot, text string) (uint32, error) {
	if oid, err := strconv.ParseUint(text, 10, 32); err == nil || text == "-" {
		return uint32(oid), nil
	}
	return r.find(s, text)
}

func (l library) addRegistered() {
	for typ, r := range map[string]registered{
		"regclass": regClass, "regtype": regType, "regproc": regProc, "regprocedure": regProcedure, "regnamespace": regNamespace, "regrole": regRole,
	} {
		l.add(typ+"in(text) "+typ, func(s *snapshot, a arguments) (any, error) { return r.input(s, a.text(0)) })
		l.addTotal(typ+"out("+typ+") text", func(s *snapshot, a arguments) any {
			return either(a.oid(0) == 0, "-", cmp.Or(r.name(s, a.oid(0)), a.text(0)))
		})
		l.addTotal("to_"+typ+"(text) "+typ, func(s *snapshot, a arguments) any {
			oid, err := r.find(s, a.text(0))
			return when[any](err == nil, oid)
		})
	}
}

func (s *snapshot) parseClass(text string) (*class, error) {
	schema, name, err := splitName(text)
	if c := s.find(schema, name); c != nil || err != nil {
		return c, err
	}
	return nil, s.missingRelation(schema, name)
}

// classArgument returns the class that the first argument names, or nil for an unknown OID.
func (s *snapshot) classArgument(a arguments) (*class, error) {
	if !a.isNumber(0) {
		return s.parseClass(a.text(0))
	}
	c, _ := s.objects[a.oid(0)].(*class)
	return c, nil
}

func (s *snapshot) columnNamed(c *class, name string) (Column, error) {
	for _, a := range s.columnsOf(c) {
		if catalog.UnescapedName(a.Name) == name {
			return a, nil
		}
	}
	return Column{}, problem.New(problem.UnknownColumn, "column %q of relation %q does not exist", name, c.name)
}

// namespaceOf returns "" for an unknown OID.
func (s *snapshot) namespaceOf(oid uint32) string {
	for _, n := range s.namespaces {
		if s.schemaOID(n) == oid {
			return n
		}
	}
	return ""
}

func missingSchema(name string) error {
	return problem.New(problem.UnknownNamespace, "schema %q does not exist", name)
}
