package schema

import (
	"slices"

	"github.com/twmb/avro"
)

// Compatibility says which schemas of a subject have to understand each other.
type Compatibility string

// The levels. The transitive ones are about all earlier versions, the others about the last one.
const (
	None               Compatibility = "NONE"
	Backward           Compatibility = "BACKWARD" // the new schema reads what was written with earlier ones
	BackwardTransitive Compatibility = "BACKWARD_TRANSITIVE"
	Forward            Compatibility = "FORWARD" // earlier schemas read what is written with the new one
	ForwardTransitive  Compatibility = "FORWARD_TRANSITIVE"
	Full               Compatibility = "FULL" // both
	FullTransitive     Compatibility = "FULL_TRANSITIVE"
)

// IsValid reports whether c is one of the levels.
func (c Compatibility) IsValid() bool {
	return slices.Contains([]Compatibility{None, Backward, BackwardTransitive, Forward, ForwardTransitive, Full, FullTransitive}, c)
}

// IsTransitive reports whether c is about all earlier versions.
func (c Compatibility) IsTransitive() bool {
	return c == BackwardTransitive || c == ForwardTransitive || c == FullTransitive
}

// Check returns why a schema may not follow an earlier one, nothing if it may.
func (c Compatibility) Check(next, earlier *Schema) (faults []string) {
	if c == Backward || c == BackwardTransitive || c == Full || c == FullTransitive {
		faults = append(faults, reads(next, earlier, "the new schema cannot read what was written with the old one")...)
	}
	if c == Forward || c == ForwardTransitive || c == Full || c == FullTransitive {
		faults = append(faults, reads(earlier, next, "the old schema cannot read what is written with the new one")...)
	}
	return faults
}

// reads returns why a reader does not understand everything that a writer can write, in sentences
// that begin with what this means.
func reads(reader, writer *Schema, meaning string) []string {
	var faults []string
	switch {
	case reader.Type != writer.Type:
		faults = []string{"one is " + reader.Type.title() + ", the other " + writer.Type.title()}
	case reader.Identity == writer.Identity && slices.Equal(reader.imports, writer.imports):
	case reader.Type == Avro:
		if err := avro.CheckCompatibility(writer.avro, reader.avro); err != nil {
			faults = []string{err.Error()}
		}
	case reader.Type == Protobuf:
		faults = protobufReads(reader.proto, writer.proto)
	default:
		faults = jsonReads(reader.json, writer.json)
	}
	for i, f := range faults {
		faults[i] = meaning + ": " + f
	}
	return faults
}
