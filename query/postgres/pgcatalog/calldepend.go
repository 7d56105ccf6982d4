package pgcatalog

import (
	"strconv"
	"strings"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/routine/callback"
)

// callDependencies adds the dependencies of checks, defaults and views on the functions that they call.
// pg_dump needs them if a function that returns rows makes it create a table or a view early.
func (s *snapshot) callDependencies(r *rows) {
	called := map[string]address{} // by identity
	for _, o := range s.visibleObjects(catalog.RoutineObject) {
		id := callback.RoutineOf(o).String()
		called[id] = address{"pg_proc", o.ID, 0}
		s.viewCalls(r, id, called[id])
	}
	add := func(from address, functions []string) {
		for _, id := range functions {
			if on, ok := called[id]; ok {
				r.depends(from, on, "n")
			}
		}
	}
	for _, k := range s.constraints {
		if k.check != nil && k.check.Source != nil {
			add(address{"pg_constraint", k.oid, 0}, k.check.Source.Functions)
		}
	}
	for _, c := range when(len(called) > 0, s.tables()) {
		for _, a := range s.columnsOf(c) {
			switch stored, own := c.stored(a), (address{"pg_attrdef", defaultOID(c, a), 0}); {
			case !c.hasDefault(stored):
			case stored.Generated != nil && stored.Generated.Inlined != nil:
				add(own, stored.Generated.Inlined.Functions)
			case stored.Default != nil && stored.Default.Source != nil:
				add(own, stored.Default.Source.Functions)
			}
		}
	}
}

// viewCalls adds the dependencies on a function with an identity. A view has that in a string constant,
// and a materialized view in its quoted source.
func (s *snapshot) viewCalls(r *rows, id string, function address) {
	constant, quoted := strings.ReplaceAll(strings.TrimSuffix(id, "}"), "'", "''"), strings.Trim(strconv.Quote(id), `"`)
	for _, c := range s.classes {
		if c.query != nil && (strings.Contains(c.query.Query, constant) || strings.Contains(c.query.Query, quoted)) && s.showsQuery(c) {
			r.depends(address{"pg_rewrite", ruleOID(c), 0}, function, "n")
		}
	}
}
