package schema

import (
	"encoding/base64"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
)

// descriptorOf returns what a client sends that has compiled text.
func descriptorOf(t *testing.T, text string) string {
	t.Helper()
	raw, err := proto.Marshal(protodesc.ToFileDescriptorProto(parse(t, Protobuf, text).Protobuf()))
	if err != nil {
		t.Fatal(err)
	}
	return base64.StdEncoding.EncodeToString(raw)
}

// nestedNames returns the names of the messages with the indexes [0 0] to [0 3], with "-" for none
// and "?" for an ambiguous index.
func nestedNames(s *Schema) (names string) {
	for i := range 4 {
		switch m, err := s.Message([]int{0, i}); {
		case err == nil:
			names += string(m.Name())
		case strings.Contains(err.Error(), "can mean"):
			names += "?"
		default:
			names += "-"
		}
	}
	return names
}

func TestMessageIndexes(t *testing.T) {
	t.Parallel()
	parts := strings.NewReplacer(
		"X", "message X { optional int32 x = 1; }", "Y", "message Y { optional int32 y = 1; }",
		"M", "map<string, X> m = 2;", "N", "map<string, int32> n = 1;", "G", "optional group G = 3 {}",
		"O", "oneof o { group G = 3 {} }", "R", "repeated .p.A.MEntry m = 2;",
		"E", "message MEntry {\n option map_entry = true; optional string key = 1; optional X value = 2; }")
	for want, bodies := range map[string][]string{
		"XY--": {"XY"},
		"XX--": {"XM", "MX"},
		"X?Y-": {"XYM", "MXY", "XMY", "RXYE", "REXY"},
		"X??Y": {"MXNY", "XYMN", "NRXEY"},
		"???-": {"XGY", "GXY", "XOY"},
		"GG--": {"GN", "NG"},
	} {
		for _, body := range bodies {
			text := `syntax = "proto2"; package p; message A {` + parts.Replace(body) + "} message B {}"
			s := parse(t, Protobuf, text)
			sorted, err := s.Sorted()
			if err != nil {
				t.Fatal(body, err)
			}
			for i, form := range []string{text, descriptorOf(t, text), s.Identity, s.Identity + " ", sorted.Text} {
				again := parse(t, Protobuf, form)
				if got := nestedNames(again); got != want {
					t.Errorf("%s, form %d: %s, want %s", body, i, got, want)
				}
				if form != sorted.Text && again.Identity != s.Identity {
					t.Errorf("%s, form %d has another identity:\n%s", body, i, again.Identity)
				}
				if m, err := again.Message([]int{1}); err != nil || m.Name() != "B" {
					t.Errorf("%s, form %d: the top-level message is %v, %v", body, i, m, err)
				}
			}
		}
	}
}

func TestGroupInTopLevelExtend(t *testing.T) {
	t.Parallel()
	const text = `syntax = "proto2"; message E { extensions 1 to 9; } extend E { optional group G = 7 {} }
		message X {} message Y {}`
	for _, form := range []string{text, descriptorOf(t, text)} {
		if m, err := parse(t, Protobuf, form).Message([]int{2}); err == nil {
			t.Errorf("the ambiguous index means %s", m.Name())
		}
	}
}

func TestLaterIndexResolvesAmbiguity(t *testing.T) {
	t.Parallel()
	s := parse(t, Protobuf, `syntax = "proto3";
		message A { map<int32, int32> m = 1; message X {} message Y { message Z {} } }`)
	if m, err := s.Message([]int{0, 1, 0}); err != nil || m.FullName() != "A.Y.Z" {
		t.Errorf("the message is %v, %v", m, err)
	}
}

func TestExplicitMapEntryInImport(t *testing.T) {
	t.Parallel()
	const imported = `syntax = "proto3"; message B { repeated MyMapEntry my_map = 1 [deprecated = true];
		message MyMapEntry { option map_entry = true; string key = 1; int32 value = 2; } }`
	s := parse(t, Protobuf, `syntax = "proto3"; import "b.proto"; message A { B b = 1; }`, Import{Name: "b.proto", Text: imported})
	if f := s.Protobuf().Messages().Get(0).Fields().Get(0).Message().Fields().Get(0); typeOf(f) != "map<string, int32>" {
		t.Errorf("the field has the type %s", typeOf(f))
	}
}

func TestDescriptorsKeepTheirText(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		`syntax = "proto3"; package io.confluent.x; import "confluent/meta.proto";
		message A { int32 a = 1 [(.confluent.field_meta).doc = "d"]; }`,
		`edition = "2023"; message A { reserved foo; int32 a = 1; } enum E { reserved BAR; Z = 0; }`,
		`syntax = "proto3"; package q; import "google/protobuf/descriptor.proto";
		extend google.protobuf.FieldOptions { string unit = 5000; } message A { int32 a = 1 [(unit) = "cm"]; }`,
		`syntax = "proto3"; import "google/protobuf/descriptor.proto";
		extend google.protobuf.FileOptions { double d = 5000; } option (d) = -0.0;`,
	} {
		s := parse(t, Protobuf, text)
		if again := parse(t, Protobuf, descriptorOf(t, text)); again.Identity != s.Identity {
			t.Errorf("%s became\n%s", text, again.Text)
		}
		if sorted, err := s.Sorted(); err != nil || sorted.Identity != s.Identity {
			t.Errorf("%s sorted: %+v, %v", text, sorted, err)
		}
	}
}
