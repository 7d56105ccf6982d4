package pgcatalog

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"unicode"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// builtinProc is a built-in function in pg_proc. The types that Kalam does not define have the OID 0.
type builtinProc struct {
	oid    uint32
	name   string
	params []uint32
	result uint32
	kind   pgfunc.Kind
}

// firstLibraryOID follows the OIDs of the functions and operator classes of types.
const firstLibraryOID = 9000

// pseudoTypes has the OIDs of the types that only the declarations of functions use.
var pseudoTypes = func() map[string]uint32 {
	all := map[string]uint32{"cstring": 2275, "any": 2276, "internal": 2281}
	maps.Copy(all, routinedef.PseudoTypes)
	maps.DeleteFunc(all, func(name string, _ uint32) bool { return pgvalue.Named(name).OID != 0 })
	return all
}()

func addPseudoTypes(r *rows) {
	for _, name := range slices.Sorted(maps.Keys(pseudoTypes)) {
		if !r.wanted.is(pseudoTypes[name], name) {
			continue
		}
		r.add("oid", pseudoTypes[name], "typname", name, "typnamespace", catalogSchemaOID, "typowner", rootOID, "typlen", 4, "typbyval", true,
			"typtype", "p", "typcategory", "P", "typisdefined", true, "typdelim", ",", "typalign", "i", "typstorage", "p", "typtypmod", -1)
	}
}

func declaredOID(name string) uint32 { return cmp.Or(pseudoTypes[name], pgvalue.Named(name).OID) }

// libraryProcs returns the functions that statements can call, without the operators.
var libraryProcs = sync.OnceValue(func() (all []builtinProc) {
	for _, f := range pgfunc.Builtins() {
		if unicode.IsLetter(rune(f.Name[0])) {
			all = append(all, builtinProc{uint32(firstLibraryOID + len(all)), f.Name, each(f.Params, declaredOID), declaredOID(f.Result), f.Kind})
		}
	}
	return all
})

// IsBuiltinFunction reports whether pg_catalog has a function with a name.
func IsBuiltinFunction(name string) bool {
	return slices.ContainsFunc(libraryProcs(), func(f builtinProc) bool { return f.name == name })
}

func addLibraryProcs(r *rows) {
	for _, f := range libraryProcs() {
		if !r.wanted.is(f.oid, f.name) {
			continue
		}
		r.add("oid", f.oid, "proname", f.name, "pronamespace", catalogSchemaOID, "proowner", rootOID, "prolang", internalOID, "procost", 1,
			"prokind", cmp.Or(when(f.kind == pgfunc.Aggregate, "a"), when(f.kind == pgfunc.Window, "w"), "f"), "proretset", f.kind == pgfunc.SetReturning,
			"provolatile", "v", "proparallel", "u", "prosrc", f.name, "pronargs", len(f.params), "proargtypes", f.params, "prorettype", f.result)
	}
}

// findBuiltinProc resolves a name, which may be followed by parameter types. It returns 0 unless exactly
// one built-in function matches.
func (s *snapshot) findBuiltinProc(text string) (oid uint32) {
	text, list, hasParams := strings.Cut(text, "(")
	schema, name, err := splitName(strings.TrimSpace(text))
	if err != nil || cmp.Or(schema, pgCatalog) != pgCatalog {
		return 0
	}
	params := each(strings.FieldsFunc(strings.TrimRight(list, ") "), func(c rune) bool { return c == ',' }), func(name string) uint32 {
		t, _ := s.parseType(name) // a missing type has no OID
		return cmp.Or(pseudoTypes[strings.Trim(name, ` "`)], t.OID)
	})
	for _, f := range libraryProcs() {
		if f.name == name && (!hasParams || slices.Equal(f.params, params)) {
			if oid != 0 {
				return 0
			}
			oid = f.oid
		}
	}
	return cmp.Or(oid, procOID(name)) // the functions of types have no overloads
}

// builtinProcName returns "" for an unknown OID.
func (s *snapshot) builtinProcName(oid uint32, withParams bool) string {
	if i := oid - firstLibraryOID; int(i) < len(libraryProcs()) {
		f := libraryProcs()[i]
		return Identifier(f.name) + when(withParams, "("+strings.Join(each(f.params, s.parameterType), ",")+")")
	}
	return procName(oid)
}

// pseudoTypeName returns "" for the OID of any other type.
func pseudoTypeName(oid uint32) string {
	for name, pseudo := range pseudoTypes {
		if pseudo == oid {
			return Identifier(name)
		}
	}
	return ""
}

func (s *snapshot) parameterType(oid uint32) string {
	return cmp.Or(pseudoTypeName(oid), s.FormatType(s.typeOf(oid), -1), "???")
}

func oidVectorTypes(s *snapshot, a arguments) (any, error) {
	var oids []uint32
	err := json.Unmarshal([]byte(a.text(0)), &oids)
	return strings.Join(each(oids, s.parameterType), ", "), err
}
