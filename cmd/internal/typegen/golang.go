package typegen

import (
	"fmt"
	"go/format"
	"go/token"
	"path"
	"slices"
	"strings"
	"unicode"
)

// Go returns a file of the package pkg with the types for the Go client, and a warning for each
// column that a struct cannot represent.
func Go(columns []Column, pkg string) (source string, warnings []string, err error) {
	if !token.IsIdentifier(pkg) {
		return "", nil, fmt.Errorf("%q is not a valid package name", pkg)
	}
	var body strings.Builder
	var used []string
	for _, t := range tablesOf(columns) {
		fmt.Fprintf(&body, "\n// %[1]sRow is a row of %[2]s.\ntype %[1]sRow ", t.name, t.label)
		used = append(used, goStruct(&body, t.columns, false)...)
		if t.writable {
			fmt.Fprintf(&body, "\n// %[1]sInsert is a new row of %[2]s. A nil field gets its default.\ntype %[1]sInsert ", t.name, t.label)
			used = append(used, goStruct(&body, t.columns, true)...)
		}
		for _, c := range t.columns {
			if !isTagName(c.Name) {
				warnings = append(warnings, fmt.Sprintf("column %q of %s is omitted, because a struct tag cannot name it", c.Name, t.label))
			}
		}
	}
	var file strings.Builder
	fmt.Fprintf(&file, "// %s\n\npackage %s\n\n", header, pkg)
	for _, imported := range []string{"encoding/json", "time"} {
		if slices.ContainsFunc(used, func(name string) bool { return strings.Contains(name, path.Base(imported)+".") }) {
			fmt.Fprintf(&file, "import %q\n", imported)
		}
	}
	formatted, err := format.Source([]byte(file.String() + body.String()))
	return string(formatted), warnings, err
}

// goStruct writes a struct type and returns the types of its fields.
func goStruct(b *strings.Builder, columns []Column, write bool) (types []string) {
	fields := names{}
	b.WriteString("struct {\n")
	for _, c := range columns {
		if !isTagName(c.Name) {
			fmt.Fprintf(b, "// The column %q needs an alias or a map.\n", c.Name)
			continue
		}
		tag, name := c.Name, goType(c.Type, c.Nullable || write && c.Generated, write)
		switch {
		case !write || !c.optional():
		case strings.HasPrefix(name, "*"):
			tag += ",omitempty" // omitzero would also omit the date 0001-01-01
		default:
			tag += ",omitzero" // omitempty would also omit an empty list
		}
		types = append(types, name)
		fmt.Fprintf(b, "%s %s `json:%q`\n", fields.add(c.Name), name, tag)
	}
	b.WriteString("}\n")
	return types
}

// isTagName reports whether encoding/json and the client accept name in a struct tag.
func isTagName(name string) bool {
	return name != "-" && !strings.ContainsFunc(name, func(r rune) bool {
		punctuation := r >= ' ' && r <= '~' && !strings.ContainsRune("\"'`\\,", r)
		return !punctuation && !unicode.IsLetter(r) && !unicode.IsDigit(r)
	})
}

func goType(sql string, nullable, write bool) string {
	if scalarOf(strings.TrimRight(sql, "[]")).golang == "any" { // a list of such values may arrive as text
		return "any"
	}
	if element, ok := strings.CutSuffix(sql, "[]"); ok {
		if (element == "JSON" || element == "JSONB") && !write { // queries return these elements as text, and key reads parse them
			return "[]any"
		}
		return "[]" + goType(element, true, write)
	}
	name := scalarOf(sql).golang
	if nullable && name != "[]byte" && name != goJSON {
		return "*" + name
	}
	return name
}
