package schema

import (
	"context"
	"embed"
	"encoding/base64"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/linker"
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
