package pgfunc

import (
	"maps"
	"slices"
)

// Builtin describes an overload of a built-in function or operator, with the names of pg_type.
type Builtin struct {
	Name, Result string
	Params       []string
	Kind         Kind
}

// Builtins returns all overloads, sorted by name. Each optional parameter adds one.
func Builtins() (all []Builtin) {
	new(Env).overloads("") // loads them
	for _, name := range slices.Sorted(maps.Keys(builtinOverloads.byName)) {
		for _, o := range builtinOverloads.byName[name] {
			for n := o.required; n <= len(o.params); n++ {
				all = append(all, Builtin{name, o.result, o.params[:n], o.Kind})
			}
		}
	}
	return all
}
