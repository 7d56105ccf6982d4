package tableschema

import (
	"strconv"
	"strings"

	"kalamlog.dev/kalam/materializer/catalog"
)

// identifier returns a name with nothing but letters, digits and underscores, as Avro and Protobuf
// want them.
func identifier(name string) string {
	out := strings.Map(func(c rune) rune {
		if c == '_' || c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' {
			return c
		}
		return '_'
	}, name)
	if out == "" || out[0] >= '0' && out[0] <= '9' {
		return "_" + out
	}
	return out
}

// named gives each field a name of its own. Protobuf takes names for the same that differ in
// underscores and the letter case behind them.
func named(fields []field) []field {
	taken := make(map[string]bool, len(fields))
	key := func(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }
	for _, exact := range []bool{true, false} { // who needs no other name has the first choice
		for i := range fields {
			f := &fields[i]
			wanted := identifier(f.Name)
			if f.name != "" || exact && (wanted != f.Name || taken[key(wanted)]) {
				continue
			}
			f.name = wanted
			for n := 2; taken[key(f.name)]; n++ {
				f.name = wanted + "_" + strconv.Itoa(n)
			}
			taken[key(f.name)] = true
		}
	}
	return fields
}

// avroName returns the name of a table's Avro record, whose full name cannot be that of a primitive
// type.
func (r *record) avroName() string {
	name := identifier(r.name)
	switch name {
	case "null", "boolean", "int", "long", "float", "double", "bytes", "string":
		if r.space() == "" {
			return name + "_"
		}
	}
	return name
}

// space returns the namespace of a table's schemas: none in the default namespace, whose name is a
// reserved word in languages that classes are generated for.
func (r *record) space() string {
	if r.namespace == catalog.DefaultNamespace {
		return ""
	}
	return identifier(r.namespace)
}
