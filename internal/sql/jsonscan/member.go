package jsonscan

import "strings"

// Member is a member of an object, or an element of an array, whose name is empty.
type Member struct{ Name, Raw string }

// IsContainer reports whether doc, which has no leading space, is an array or an object.
func IsContainer(doc string) bool { return doc[0] == '[' || doc[0] == '{' }

// MembersOf returns the members of a container, or a scalar as the only element.
func MembersOf(doc string) (all []Member) {
	switch sc := (Scanner{Text: doc}); doc[0] {
	case '{':
		sc.Object(0, func(name, raw string) bool { all = append(all, Member{Unquote(name), raw}); return true })
	case '[':
		sc.Array(0, func(_ int, raw string) bool { all = append(all, Member{Raw: raw}); return true })
	default:
		all = []Member{{Raw: doc}}
	}
	return all
}

// ContainerOf returns the array or object that begins with bracket. It is not in normal form.
func ContainerOf(bracket byte, members []Member) string {
	out := []byte{bracket}
	for i, m := range members {
		if i > 0 {
			out = append(out, ',')
		}
		if bracket == '{' {
			out = append(AppendString(out, m.Name), ':')
		}
		out = append(out, m.Raw...)
	}
	return string(append(out, bracket+2))
}

// TypeName returns the result of jsonb_typeof for doc, which has no leading space.
func TypeName(doc string) string {
	return [...]string{"number", "object", "array", "string", "boolean", "boolean", "null"}[strings.IndexByte(`{["tfn`, doc[0])+1]
}
