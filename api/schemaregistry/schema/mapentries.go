package schema

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// entryFolder rewrites a repeated field of a message with the option map_entry as a map field. Java
// serializers write maps in that form, and the compiler refuses it.
type entryFolder struct {
	file  *ast.FileNode
	edits []textEdit
}

// textEdit replaces a range of bytes.
type textEdit struct {
	from, to int
	text     string
}

// foldMapEntries returns text with map fields in place of explicit entry types. It leaves errors
// to the compiler.
func foldMapEntries(text string) string {
	if !strings.Contains(text, "map_entry") {
		return text
	}
	text = strings.TrimPrefix(text, "\ufeff") // the parser's offsets do not count it
	file, err := parser.Parse(rootFile, strings.NewReader(text), reporter.NewHandler(nil))
	if err != nil {
		return text
	}
	f := entryFolder{file: file}
	for _, m := range nodesOf[*ast.MessageNode](file.Decls) {
		f.message(m)
	}
	slices.SortFunc(f.edits, func(a, b textEdit) int { return a.from - b.from })
	var out strings.Builder
	at := 0
	for _, e := range f.edits {
		out.WriteString(text[at:e.from])
		out.WriteString(e.text)
		at = e.to
	}
	return out.String() + text[at:]
}

// nodesOf returns the declarations of one type.
func nodesOf[T, D any](declarations []D) (all []T) {
	for _, d := range declarations {
		if node, ok := any(d).(T); ok {
			all = append(all, node)
		}
	}
	return all
}

func (f *entryFolder) message(m *ast.MessageNode) {
	users := map[string]*ast.FieldNode{} // by the name of the entry type
	for _, field := range nodesOf[*ast.FieldNode](m.Decls) {
		of := string(protoreflect.FullName(field.FldType.AsIdentifier()).Name())
		if field.Label.Repeated && of == jsonName("_"+field.Name.Val)+"Entry" {
			users[of] = field
		}
	}
	for _, nested := range nodesOf[*ast.MessageNode](m.Decls) {
		field, as := users[nested.Name.Val], mapTypeOf(nested)
		if field == nil || as == "" {
			f.message(nested)
			continue
		}
		delete(users, nested.Name.Val)
		f.replace(field.Label.KeywordNode, field.FldType, as)
		f.replace(nested, nested, strings.Repeat("\n", strings.Count(f.file.NodeInfo(nested).RawText(), "\n")))
	}
}

func (f *entryFolder) replace(first, last ast.Node, text string) {
	end := f.file.NodeInfo(last)
	f.edits = append(f.edits, textEdit{f.file.NodeInfo(first).Start().Offset, end.Start().Offset + len(end.RawText()), text})
}

// mapTypeOf returns the map type that m is the entry type of, or "".
func mapTypeOf(m *ast.MessageNode) string {
	marks := func(o *ast.OptionNode) bool {
		return len(o.Name.Parts) == 1 && o.Name.Parts[0].Value() == "map_entry" && o.Val.Value() == ast.Identifier("true")
	}
	fields := nodesOf[*ast.FieldNode](m.Decls)
	if len(fields) != 2 || !slices.ContainsFunc(nodesOf[*ast.OptionNode](m.Decls), marks) {
		return ""
	}
	for i, name := range []string{"key", "value"} {
		if f := fields[i]; f.Name.Val != name || f.Label.Repeated || f.Tag == nil || f.Tag.Val != uint64(i+1) {
			return ""
		}
	}
	return fmt.Sprintf("map<%s, %s>", fields[0].FldType.AsIdentifier(), fields[1].FldType.AsIdentifier())
}
