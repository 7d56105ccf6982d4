package invoke

import (
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// effectWords has a word of each statement that does more than read.
const effectWords = `alter call close comment copy create cron delete discard do drop execute fetch grant insert listen lock
	merge move notify open reassign refresh reset revoke set share truncate unlisten update`

// mayHaveEffects reports whether a function with a name, in any schema, may change something. Most functions
// are volatile only by default, so it searches their bodies. seen has the names that it has searched.
func mayHaveEffects(o pgsql.Options, name string, seen map[string]bool) bool {
	if seen[name] {
		return false
	}
	seen[name] = true
	if parse.IsSequenceFunction(name) || o.Effects(name) != nil && o.Functions(name) == nil {
		return true
	}
	return slices.ContainsFunc(o.Catalog.Catalog.Objects().OfKind(catalog.RoutineObject), func(f *catalog.Object) bool {
		if f.Name != name {
			return false
		}
		r, err := routinedef.Decode(f)
		return err != nil || r.Volatility == routinedef.Volatile && namesEffect(o, r.Body, seen) ||
			slices.ContainsFunc(r.Params, func(p routinedef.Param) bool { return namesEffect(o, p.Default, seen) })
	})
}

func namesEffect(o pgsql.Options, text string, seen map[string]bool) bool {
	var last parse.Token
	for t := range parse.Tokens(text) {
		if isAny(t, effectWords) || t.IsSymbol("(") && mayHaveEffects(o, last.Name(), seen) {
			return true
		}
		last = t
	}
	return false
}
