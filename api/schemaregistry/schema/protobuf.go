package schema

import (
	"context"
	"embed"
	"encoding/base64"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// known has the files that every client of the registry knows, so that no schema refers to them:
// Google's common types and Confluent's. Those below google/protobuf come with the compiler.
//
//go:embed known
var known embed.FS

// rootFile is the name of the file that a schema is.
const rootFile = "schema.proto"

// parseProtobuf takes the text of a .proto file, or its serialized descriptor in base64, as clients
// send it who have no text.
func (s *Schema) parseProtobuf(imports []Import) error {
	if described := unserialize(s.Text, new(protoregistry.Types)); described != nil {
		return s.parseDescriptor(described, imports)
	}
	_, err := s.compile(imports)
	return err
}

// parseDescriptor replaces the serialized descriptor in s.Text with its text.
func (s *Schema) parseDescriptor(described protoreflect.FileDescriptor, imports []Import) error {
	serialized := s.Text
	s.Text = printFile(described)
	file, err := s.compile(imports)
	if err != nil {
		return err
	}
	// Custom options can be read only now that their declarations are known. They are left out if
	// their text does not compile.
	if described := unserialize(serialized, linker.ResolverFromFile(file)); described != nil {
		if full := (Schema{Text: printFile(described)}); full.Text != s.Text {
			if _, err := full.compile(imports); err == nil {
				s.plain, s.proto = s.Text, full.proto
			}
		}
	}
	s.Text = printFile(s.proto)
	s.Identity = s.Text
	return nil
}

// compile compiles s.Text.
func (s *Schema) compile(imports []Import) (linker.File, error) {
	text := foldMapEntries(s.Text)
	c := protocompile.Compiler{MaxParallelism: 1, Resolver: protocompile.WithStandardImports(protocompile.ResolverFunc(
		func(name string) (protocompile.SearchResult, error) {
			if name == rootFile {
				return protocompile.SearchResult{Source: strings.NewReader(text)}, nil
			}
			return findImport(name, imports)
		}))}
	files, err := c.Compile(context.Background(), rootFile)
	if err != nil {
		return nil, err
	}
	s.proto, s.Identity = files[0], printFile(files[0])
	return files[0], nil
}

// unserialize reads a descriptor in base64, or returns nil. What it imports need not be known.
func unserialize(serialized string, options protoregistry.ExtensionTypeResolver) protoreflect.FileDescriptor {
	raw, err := base64.StdEncoding.DecodeString(strings.TrimSpace(serialized))
	if err != nil || len(raw) == 0 {
		return nil
	}
	var file descriptorpb.FileDescriptorProto
	if (proto.UnmarshalOptions{Resolver: options}).Unmarshal(raw, &file) != nil {
		return nil
	}
	described, err := protodesc.FileOptions{AllowUnresolvable: true}.New(&file, new(protoregistry.Files))
	if err != nil {
		return nil
	}
	return described
}

// TextWithoutOptions returns the text that earlier releases stored for a descriptor with custom
// options, and "" for other schemas.
func (s *Schema) TextWithoutOptions() string { return s.plain }

func findImport(name string, imports []Import) (protocompile.SearchResult, error) {
	for _, i := range imports {
		if i.Name == name {
			text := foldMapEntries(i.Text)
			return protocompile.SearchResult{Source: strings.NewReader(text)}, nil
		}
	}
	f, err := known.Open(path.Join("known", path.Clean("/"+name)))
	if err != nil {
		return protocompile.SearchResult{}, fmt.Errorf("%s is not among the references", name)
	}
	defer f.Close()
	text, err := io.ReadAll(f)
	return protocompile.SearchResult{Source: strings.NewReader(string(text))}, err
}

// Serialized returns the descriptor of a Protobuf schema in base64, for clients that cannot read its
// text.
func (s *Schema) Serialized() (string, error) {
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(protodesc.ToFileDescriptorProto(s.proto))
	if err != nil {
		return "", fmt.Errorf("encode descriptor: %w", err)
	}
	return base64.StdEncoding.EncodeToString(raw), nil
}

// Message returns the Protobuf message that a payload's indexes identify. Each index selects a
// message that is nested in the previous one. It returns an error unless they have exactly one
// possible meaning.
func (s *Schema) Message(indexes []int) (protoreflect.MessageDescriptor, error) {
	if len(indexes) == 0 {
		return nil, noMessage(indexes)
	}
	found := appendNested(nil, s.proto.Messages(), indexes[0])
	for _, index := range indexes[1:] {
		var nested []protoreflect.MessageDescriptor
		for _, parent := range found {
			nested = appendNested(nested, parent.Messages(), index)
		}
		found = nested
	}
	switch len(found) {
	case 0:
		return nil, noMessage(indexes)
	case 1:
		return found[0], nil
	}
	return nil, fmt.Errorf("the message index %v can mean %s or %s, because clients count map fields and groups "+
		"differently: move the map or the group to another message or file",
		indexes, found[0].FullName(), found[1].FullName())
}

func noMessage(indexes []int) error { return fmt.Errorf("the file has no message %v", indexes) }

// appendNested appends those messages of a file or a message that can have an index.
//
// A map field or a group generates a nested type. Some clients count these types and others do not,
// and files that declare them at different positions share an id. Only the order of the other
// messages is certain, and any number of the generated types can precede each of them.
func appendNested(to []protoreflect.MessageDescriptor, all protoreflect.MessageDescriptors, index int) []protoreflect.MessageDescriptor {
	if index < 0 || index >= all.Len() {
		return to
	}
	generated := 0
	for i := range all.Len() {
		if isGenerated(all.Get(i)) {
			generated++
		}
	}
	position := 0 // among the messages that are not generated
	for i := range all.Len() {
		switch m := all.Get(i); {
		case m.IsMapEntry():
		case isGroup(m):
			to = append(to, m)
		default:
			if position <= index && index <= position+generated {
				to = append(to, m)
			}
			position++
		}
	}
	return to
}

// isGenerated reports whether a message is declared by a field.
func isGenerated(m protoreflect.MessageDescriptor) bool { return m.IsMapEntry() || isGroup(m) }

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
