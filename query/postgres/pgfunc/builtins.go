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

// Cast describes a cast between built-in types that does not use their text format.
type Cast struct {
	Source, Target uint32
	Context        Context
}

// Casts returns all such casts, sorted by their types.
func Casts() (all []Cast) {
	for _, types := range slices.SortedFunc(maps.Keys(castContexts), func(a, b [2]uint32) int { return slices.Compare(a[:], b[:]) }) {
		if types[0] != types[1] {
			all = append(all, Cast{types[0], types[1], castContexts[types]})
		}
	}
	return all
}
