package typegen

import (
	"fmt"
	"slices"
	"strings"
)

// Python returns a module with the types for the Python client. It uses the functional syntax of
// TypedDict, which allows any key, and avoids NotRequired, which Python 3.10 lacks.
func Python(columns []Column) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# %s\n\n", header)
	for _, module := range []string{"datetime", "decimal", "typing", "uuid"} {
		uses := func(c Column) bool { return strings.Contains(pyType(c.Type, false), module+".") }
		if module == "typing" || slices.ContainsFunc(columns, uses) {
			fmt.Fprintf(&b, "import %s\n", module)
		}
	}
	for _, t := range tablesOf(columns) {
		fmt.Fprintf(&b, "\n\n# %s\n", t.label)
		typedDict(&b, t.name+"Row", t.columns, "")
		if t.writable {
			required := func(c Column) bool { return !c.optional() }
			typedDict(&b, "_"+t.name+"Required", slices.DeleteFunc(slices.Clone(t.columns), Column.optional), "")
			typedDict(&b, "_"+t.name+"Optional", slices.DeleteFunc(slices.Clone(t.columns), required), ", total=False")
			fmt.Fprintf(&b, "\n\nclass %[1]sInsert(_%[1]sRequired, _%[1]sOptional):\n    pass\n", t.name)
		}
	}
	return b.String()
}

func typedDict(b *strings.Builder, name string, columns []Column, arguments string) {
	fmt.Fprintf(b, "%s = typing.TypedDict(%s, {\n", name, stringLiteral(name))
	for _, c := range columns {
		fmt.Fprintf(b, "    %s: %s,\n", stringLiteral(c.Name), pyType(c.Type, c.Nullable))
	}
	fmt.Fprintf(b, "}%s)\n", arguments)
}

func pyType(sql string, nullable bool) string {
	name := scalarOf(sql).python
	if element, ok := strings.CutSuffix(sql, "[]"); ok {
		name = "list[" + pyType(element, true) + "]"
	}
	if nullable && name != pyAny {
		name += " | None"
	}
	return name
}
