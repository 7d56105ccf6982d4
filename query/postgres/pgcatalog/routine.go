package pgcatalog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// languageOIDs has the languages of routines.
var languageOIDs = map[string]uint32{"sql": 14, "plpgsql": 13500}

// routine returns the routine with an OID if the caller may read its definition, or else nil.
func (s *snapshot) routine(oid uint32) *routinedef.Routine {
	o := s.Catalog.Objects().ByID(oid)
	if o == nil || o.Kind != catalog.RoutineObject || !authorize.For(s.Catalog, s.Caller).ListsObject(o) {
		return nil
	}
	f, _ := Routine(s.Catalog, o) // a type that does not resolve has the OID 0
	return f
}

// routines returns those that a key may mean.
func (s *snapshot) routines(k *lookupKey) []*routinedef.Routine {
	objects := filtered(s.Catalog.Objects().OfKind(catalog.RoutineObject), func(o *catalog.Object) bool { return k.is(o.ID, o.Name) })
	all := each(objects, func(o *catalog.Object) *routinedef.Routine { return s.routine(o.ID) })
	return slices.DeleteFunc(all, func(f *routinedef.Routine) bool { return f == nil })
}

// routineName returns the text of a regproc or a regprocedure, or "" for an unknown OID.
func (s *snapshot) routineName(oid uint32, withParams bool) string {
	f := s.routine(oid)
	if f == nil {
		return s.builtinProcName(oid, withParams)
	}
	_, alone := s.isOnPath(f)
	return either(withParams, s.Signature(f), either(alone, Identifier(f.Name), s.Qualified(f.Namespace, f.Name)))
}

func (s *snapshot) addRoutines(r *rows) {
	for _, f := range s.routines(r.wanted) {
		r.add("oid", f.ID, "proname", f.Name, "pronamespace", s.schemaOID(f.Namespace), "proowner", RoleOID(f.Owner), "prolang", languageOIDs[f.Language],
			"procost", cmp.Or(f.Cost, 100), "prorows", when(f.Set, cmp.Or(f.Rows, 1000)), "prokind", f.Noun()[:1], "prosecdef", f.Definer,
			"proleakproof", f.Leakproof, "proisstrict", f.Strict, "proretset", f.Set, "provolatile", f.Volatility[:1],
			"proparallel", cmp.Or(f.Parallel, "u")[:1], "prorettype", f.Result.DeclaredOID(), "prosrc", when(!f.Atomic, f.Body),
			"proconfig", each(f.Settings, func(x routinedef.Setting) string { return x.Name + "=" + x.Value }), "proacl", s.routineACL(f.Object),
			"prosqlbody", when(f.Atomic, s.nodeTree(func(s *snapshot, _ bool) string { return s.withPrintedBody(f).AtomicBody() }, "body", f.ID)))
		s.setParameters(r, f)
	}
}

func (s *snapshot) setParameters(r *rows, f *routinedef.Routine) {
	oid := func(p routinedef.Param) uint32 { return p.Type.DeclaredOID() }
	r.set("pronargs", len(f.Inputs()), "proargtypes", each(f.Inputs(), oid))
	if slices.ContainsFunc(f.Params, func(p routinedef.Param) bool { return p.Mode != routinedef.In }) {
		r.set("proallargtypes", each(f.Params, oid), "proargmodes", each(f.Params, func(p routinedef.Param) routinedef.Mode { return p.Mode }))
	}
	if slices.ContainsFunc(f.Params, func(p routinedef.Param) bool { return p.Name != "" }) {
		r.set("proargnames", each(f.Params, func(p routinedef.Param) datum.Value { return datum.TextOf(p.Name) }))
	}
	var optional []routinedef.Param
	for _, p := range f.Params {
		optional = append(optional, when(p.Default != "", []routinedef.Param{p})...)
		if p.Mode == routinedef.Variadic && p.Type.IsArray() {
			r.set("provariadic", p.Type.Element().DeclaredOID())
		}
	}
	if optional != nil {
		defaults := func(s *snapshot, _ bool) string { return strings.Join(each(optional, s.parameterDefault), ", ") }
		r.set("pronargdefaults", len(optional), "proargdefaults", s.nodeTree(defaults, "defaults", f.ID))
	}
}

// executors returns the grantees of a routine that the caller may know, with PUBLIC first and then the owner.
func (s *snapshot) executors(o *catalog.Object) []string {
	all := append(when(slices.Contains(o.Grantees, rights.Everybody), []string{rights.Everybody}), o.Owner)
	for _, role := range o.Grantees {
		if !slices.Contains(all, role) && (s.showsRole(role) || s.showsRole(o.Owner)) {
			all = append(all, role)
		}
	}
	return all
}

// routineACL returns nil for the default privileges.
func (s *snapshot) routineACL(o *catalog.Object) []string {
	all := each(s.executors(o), func(role string) string { return aclItem(role, "X", o.Owner) })
	return when(!slices.Equal(all, defaultACL("X", "X", o.Owner)), all)
}

// futureRoutinesACL returns the default privileges that result from the stored grants on an object.
func futureRoutinesACL(on rights.Object, granted map[string]identity.Access) []string {
	roles := slices.Sorted(maps.Keys(granted))
	if on.Schema == "" {
		others := slices.DeleteFunc(roles, func(role string) bool { return role == rights.Everybody })
		roles = slices.Concat(when(granted[rights.Everybody] == 0, []string{rights.Everybody}), []string{on.Part()}, others)
	}
	return each(roles, func(role string) string { return aclItem(role, "X", on.Part()) })
}

func askRoutine(s *snapshot, who identity.Caller, wanted identity.Access, a arguments) (any, error) {
	oid, _ := regProc.input(s, a.text(0)) // askPublic reports the error
	if o := s.Catalog.Objects().ByID(oid); o != nil && !s.hides(o) {
		k := authorize.For(s.Catalog, who)
		return either(wanted == identity.Own, k.OwnsObject(o), k.MayExecute(o)), nil
	}
	return askPublic(regProc)(s, who, wanted, a)
}

// parameterDefault returns "" for a parameter without a default.
func (s *snapshot) parameterDefault(p routinedef.Param) string {
	return s.written(p.Default, when(!p.Type.IsPolymorphic(), p.Type.Type), false)
}

func (s *snapshot) withPrintedDefaults(f *routinedef.Routine) *routinedef.Routine {
	f = new(*f)
	f.Params = each(f.Params, func(p routinedef.Param) routinedef.Param {
		p.Default = s.parameterDefault(p)
		return p
	})
	return f
}

// withPrintedBody returns f with an unquoted body that does not need citext in search_path.
func (s *snapshot) withPrintedBody(f *routinedef.Routine) *routinedef.Routine {
	if f.Atomic && s.ExtensionQualifier(CitextExtension) != "" {
		f = new(*f)
		f.Body = s.Restate(Definition{Routine: f})
	}
	return f
}

func (l library) addRoutineFunctions() {
	add := func(declaration string, eval func(s *snapshot, p routinedef.Printer) any) {
		l.addTotal(declaration, func(s *snapshot, a arguments) any {
			if f := s.routine(a.oid(0)); f != nil {
				return eval(s, s.Printer(s.withPrintedDefaults(f)))
			}
			return nil
		})
	}
	add("pg_get_functiondef(oid) text", func(s *snapshot, p routinedef.Printer) any {
		return s.Printer(s.withPrintedBody(p.Routine)).Create(s.Qualified(p.Namespace, p.Name)) + "\n"
	})
	add("pg_get_function_arguments(oid) text", func(_ *snapshot, p routinedef.Printer) any { return p.Arguments(true) })
	add("pg_get_function_identity_arguments(oid) text", func(_ *snapshot, p routinedef.Printer) any { return p.Arguments(false) })
	add("pg_get_function_result(oid) text", func(_ *snapshot, p routinedef.Printer) any { return when[any](!p.Procedure, p.Returns()) })
	add("pg_get_function_sqlbody(oid) text", func(s *snapshot, p routinedef.Printer) any {
		return when[any](p.Atomic, s.withPrintedBody(p.Routine).AtomicBody())
	})
	l.addTotal("pg_function_is_visible(oid) bool", func(s *snapshot, a arguments) any {
		if f := s.routine(a.oid(0)); f != nil {
			found, _ := s.isOnPath(f)
			return found
		}
		return when[any](a.oid(0) < firstUserOID, true)
	})
}

func (s *snapshot) routineDependencies(r *rows) {
	for _, f := range s.routines(nil) {
		own := address{"pg_proc", f.ID, 0}
		r.depends(own, address{"pg_namespace", s.schemaOID(f.Namespace), 0}, "n")
		for _, u := range f.Uses {
			namespace, name, _ := s.Catalog.Used(u)
			if s.routine(u.Object) != nil {
				r.depends(own, address{"pg_proc", u.Object, 0}, "n")
			} else if c := s.classIn(namespace, name); c != nil && u.Object == 0 && u.Enum == "" {
				r.depends(own, c.address(0), "n")
			} else if t, err := s.Type(namespace, name); err == nil {
				r.depends(own, address{"pg_type", t.DeclaredOID(), 0}, "n")
			}
		}
	}
}

// usableRoutines returns the routines that information_schema shows.
func (s *snapshot) usableRoutines() []*routinedef.Routine {
	return slices.DeleteFunc(s.routines(nil), func(f *routinedef.Routine) bool { return !authorize.For(s.Catalog, s.Caller).MayExecute(f.Object) })
}

func (s *snapshot) specificName(f *routinedef.Routine) standardName {
	return standardName{s.Schema(f.Namespace), fmt.Sprint(f.Name, "_", f.ID)}
}

// setRoutineType sets data_type, and the columns with a prefix that name the type.
func (s *snapshot) setRoutineType(r *rows, prefix string, f *routinedef.Routine, t routinedef.Type) {
	namespace, name, shown := pgCatalog, t.Builtin, s.Printer(f).Type(t)
	if name == "" {
		namespace, name, _ = s.Catalog.Used(f.Uses[t.Use])
		shown = "USER-DEFINED"
	}
	r.set("data_type", either(t.List, "ARRAY", shown), prefix, standardName{s.Schema(namespace), when(t.List, "_") + name})
}

func standardRoutines(s *snapshot, r *rows) {
	for _, f := range s.usableRoutines() {
		r.add("specific", s.specificName(f), "routine", standardName{s.Schema(f.Namespace), f.Name}, "routine_type", strings.ToUpper(f.Noun()),
			"routine_body", either(f.Language == "sql", "SQL", "EXTERNAL"), "external_language", strings.ToUpper(f.Language),
			"routine_definition", when(s.showsRole(f.Owner), datum.TextOf(when(!f.Atomic, f.Body))), "parameter_style", "GENERAL",
			"is_deterministic", f.Volatility == routinedef.Immutable, "sql_data_access", "MODIFIES", "schema_level_routine", true,
			"max_dynamic_result_sets", 0, "security_type", either(f.Definer, "DEFINER", "INVOKER"), "as_locator", false, "is_udt_dependent", false)
		if !f.Procedure {
			r.set("is_null_call", f.Strict, "dtd_identifier", 0)
			s.setRoutineType(r, "type_udt", f, f.Result)
		}
	}
}

func standardParameters(s *snapshot, r *rows) {
	for _, f := range s.usableRoutines() {
		for i, p := range f.Params {
			r.add("specific", s.specificName(f), "ordinal_position", i+1, "parameter_mode", when(p.IsInput(), "IN")+when(p.IsOutput(), "OUT"),
				"is_result", false, "as_locator", false, "parameter_name", p.Name, "dtd_identifier", i+1,
				"parameter_default", when(s.showsRole(f.Owner), s.parameterDefault(p)))
			s.setRoutineType(r, "udt", f, p.Type)
		}
	}
}
