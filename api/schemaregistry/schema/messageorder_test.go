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
// and for a message that also has a lower index.
func nestedNames(s *Schema) (names string) {
	for i := range 4 {
		if m := s.Message([]int{0, i}); m != nil && !strings.Contains(names, string(m.Name())) {
			names += string(m.Name())
		} else {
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
	meanings := map[string]string{} // by identity
	for _, c := range []struct{ body, asText, asDescriptor string }{
		{"XY", "XY--", "XY--"},
		{"XYM", "XY--", "XY--"},
		{"MXY", "XY--", "-XY-"},
		{"XMY", "XY--", "X-Y-"},
		{"MXNY", "XY--", "-X-Y"},
		{"XGY", "XGY-", "XGY-"},
		{"XOY", "XGY-", "XGY-"},
		{"RXYE", "XY--", "-XY-"},
		{"REXY", "-XY-", "-XY-"},
		{"NRXEY", "X-Y-", "--XY"},
	} {
		text := `syntax = "proto2"; package p; message A {` + parts.Replace(c.body) + "}"
		for sent, want := range map[string]string{text: c.asText, descriptorOf(t, text): c.asDescriptor} {
			s := parse(t, Protobuf, sent)
			sorted, err := s.Sorted()
			if err != nil {
				t.Fatal(c.body, err)
			}
			serialized, err := s.Serialized()
			if err != nil {
				t.Fatal(c.body, err)
			}
			forms := []string{sent, s.Text, sorted.Text}
			if c.body != "NRXEY" { // its entry types are not in the order of their fields
				forms = append(forms, serialized)
			}
			for i, form := range forms {
				again := parse(t, Protobuf, form)
				if got := nestedNames(again); got != want {
					t.Errorf("%s, form %d: %s, want %s\n%s", c.body, i, got, want, again.Text)
				}
				if other, ok := meanings[again.Identity]; ok && other != want {
					t.Errorf("%s, form %d: the same identity for %s and %s", c.body, i, other, want)
				}
				meanings[again.Identity] = want
			}
		}
	}
}

func TestExplicitMapEntryInImport(t *testing.T) {
	t.Parallel()
	const imported = `syntax = "proto3"; message B { repeated MyMapEntry my_map = 1 [deprecated = true];
		message MyMapEntry { option map_entry = true; string key = 1; int32 value = 2; } }`
	s := parse(t, Protobuf, `syntax = "proto3"; import "b.proto"; message A { B b = 1; }`, Import{Name: "b.proto", Text: imported})
	if f := s.Message([]int{0}).Fields().Get(0).Message().Fields().Get(0); typeOf(f) != "map<string, int32>" {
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
	} {
		s := parse(t, Protobuf, text)
		if again := parse(t, Protobuf, descriptorOf(t, text)); again.Identity != s.Identity {
			t.Errorf("%s became\n%s", text, again.Text)
		}
		if _, err := s.Sorted(); err != nil {
			t.Error(err)
		}
	}
}
