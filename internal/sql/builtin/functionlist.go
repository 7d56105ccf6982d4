package builtin

import (
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/funckind"
)

// FunctionGroup is a section of docs/reference/sql/functions.md.
type FunctionGroup struct {
	Title     string
	Functions []Function
}

// Function describes a function of a FunctionGroup to users.
type Function struct {
	Names                       []string // all names, beginning with the one in Call
	Aliases                     []string // the names that users may write
	Call, About, Gives, Example string
	Volatile                    bool
}

// FunctionGroups returns the functions that work in every expression.
func FunctionGroups() []FunctionGroup {
	var out []FunctionGroup
	for _, g := range functionGroups() {
		shown := FunctionGroup{Title: g.title}
		for _, f := range g.functions {
			shown.Functions = append(shown.Functions, Function{
				Names:   append([]string{f.name()}, strings.Fields(f.aliases+" "+f.grammar)...),
				Aliases: strings.Fields(f.aliases),
				Call:    f.call, About: f.about, Gives: f.gives, Example: f.example, Volatile: f.volatile != nil,
			})
		}
		out = append(out, shown)
	}
	return out
}

// FunctionNames returns the names of all functions that users may call in queries, without those of
// operators, in the order of the alphabet.
func FunctionNames() []string {
	names := maps.Clone(selectFunctions())
	for _, name := range functionNames() {
		names[name] = funckind.Plain
	}
	maps.DeleteFunc(names, func(name string, kind funckind.FunctionKind) bool {
		return kind == funckind.Refused || name[0] < 'a' || name[0] > 'z'
	})
	return slices.Sorted(maps.Keys(names))
}
