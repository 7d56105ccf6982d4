package typegen

import (
	"fmt"
	"strings"
)

// TypeScript returns a module with the types for the JavaScript client.
func TypeScript(columns []Column) string {
	var b strings.Builder
	fmt.Fprintf(&b, "// %s\n", header)
	for _, t := range tablesOf(columns) {
		fmt.Fprintf(&b, "\n// %s\nexport type %sRow = {\n", t.label, t.name)
		for _, c := range t.columns {
			fmt.Fprintf(&b, "  %s: %s;\n", stringLiteral(c.Name), tsType(c.Type, c.Nullable, false))
		}
		b.WriteString("};\n")
		if !t.writable {
			continue
		}
		fmt.Fprintf(&b, "\nexport type %sInsert = {\n", t.name)
		for _, c := range t.columns {
			name := stringLiteral(c.Name)
			if c.optional() {
				name += "?"
			}
			fmt.Fprintf(&b, "  %s: %s;\n", name, tsType(c.Type, c.Nullable, true))
		}
		b.WriteString("};\n")
	}
	return b.String()
}

func tsType(sql string, nullable, write bool) string {
	s := scalarOf(sql)
	name := s.ts
	if element, ok := strings.CutSuffix(sql, "[]"); ok {
		name = "(" + tsType(element, true, write) + ")[]"
	} else if write && s.tsAlso != "" {
		name += " | " + s.tsAlso
	}
	if nullable {
		name += " | null"
	}
	return name
}
