// Package jsonb implements JSON paths and the operators of JSONB. The operators take JSON in normal
// form. The empty string stands for a missing value.
package jsonb

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/internal/sql/meter"
)

// Of returns a JSONB value, or NULL for a missing one.
func Of(raw string) datum.Value {
	if raw == "" {
		return datum.Value{}
	}
	return datum.StringOf(datum.JSONB, raw)
}

// Text returns a document as the operator ->> does.
func Text(raw string) datum.Value {
	switch {
	case raw == "" || raw == "null":
		return datum.Value{}
	case raw[0] == '"':
		return datum.TextOf(jsonscan.Unquote(raw))
	}
	return datum.TextOf(raw)
}

func elementAt(doc string, i int) string {
	return jsonStep{array: true, index: max(i, -i), fromBack: i < 0}.find(doc)
}

// Get is ->. As for JSON, a key such as $.a is a path, unless the object has it.
func Get(doc string, key datum.Value) (string, error) {
	if key.Kind() != datum.Text {
		if !jsonscan.IsContainer(doc) {
			doc = "[" + doc + "]"
		}
		return elementAt(doc, int(key.Int())), nil
	}
	found := jsonStep{key: key.RawString()}.find(doc)
	if pointer, ok := strings.CutPrefix(key.RawString(), "/"); ok && found == "" {
		var path []datum.Value
		for step := range strings.SplitSeq(pointer, "/") {
			path = append(path, datum.TextOf(strings.ReplaceAll(strings.ReplaceAll(step, "~1", "/"), "~0", "~")))
		}
		return GetPath(doc, path), nil
	}
	if found != "" || key.RawString() != "$" && !strings.HasPrefix(key.RawString(), "$.") && !strings.HasPrefix(key.RawString(), "$[") {
		return found, nil
	}
	path, err := parsePath(key.RawString())
	return path.Find(doc), err
}

// GetPath is the operator #>.
func GetPath(doc string, path []datum.Value) string {
	for _, step := range path {
		if step.IsNull() || doc == "" {
			return ""
		}
		if i, err := strconv.Atoi(step.RawString()); err == nil && doc[0] == '[' {
			doc = elementAt(doc, i)
		} else {
			doc = jsonStep{key: step.RawString()}.find(doc)
		}
	}
	return doc
}

// Contains is @>. Its work can be quadratic, so it charges b as it goes.
func Contains(b *meter.Budget, doc, part string) (datum.Value, error) {
	if doc[0] == '[' && !jsonscan.IsContainer(part) {
		part = "[" + part + "]"
	}
	if found := containsPart(b, datum.TrimScales(doc), datum.TrimScales(part)); !b.Exceeded() {
		return datum.BoolOf(found), nil
	}
	return datum.Value{}, b.Err()
}

func containsPart(b *meter.Budget, doc, part string) bool {
	if b.Spend(datum.Cost{Steps: 16 + 4*int64(len(doc)+len(part))}) != nil || doc[0] != part[0] || !jsonscan.IsContainer(doc) {
		return doc == part
	}
	members, byName := jsonscan.MembersOf(doc), map[string]string{}
	for _, m := range members {
		if doc[0] == '[' {
			m.Name = m.Raw
		}
		byName[m.Name] = m.Raw
	}
	return !slices.ContainsFunc(jsonscan.MembersOf(part), func(want jsonscan.Member) bool {
		within := func(m jsonscan.Member) bool { return m.Raw != "" && containsPart(b, m.Raw, want.Raw) }
		if doc[0] == '{' {
			return !within(jsonscan.Member{Raw: byName[want.Name]})
		}
		return byName[want.Raw] == "" && (!jsonscan.IsContainer(want.Raw) || !slices.ContainsFunc(members, within))
	})
}

// keyIn returns what ? and - compare with a text: the name of a member, or an element that is a string.
func keyIn(m jsonscan.Member, doc string) datum.Value {
	if doc[0] == '{' {
		return datum.TextOf(m.Name)
	}
	if m.Raw[0] == '"' {
		return Text(m.Raw)
	}
	return datum.Value{}
}

// HasKeys is the operator ?& if all is set, and ?| otherwise.
func HasKeys(doc string, keys []datum.Value, all bool) datum.Value {
	has := map[datum.Value]bool{}
	for _, m := range jsonscan.MembersOf(doc) {
		has[keyIn(m, doc)] = true
	}
	return datum.BoolOf(slices.ContainsFunc(keys, func(key datum.Value) bool { return key.Kind() != datum.Null && has[key] != all }) != all)
}

// Concat is the operator ||.
func Concat(a, b string) (datum.Value, error) {
	if a[0] == '{' && b[0] == '{' {
		return datum.ParseJSONB(jsonscan.ContainerOf('{', append(jsonscan.MembersOf(a), jsonscan.MembersOf(b)...)))
	}
	var all []jsonscan.Member
	for _, doc := range []string{a, b} {
		if doc[0] == '{' {
			doc = "[" + doc + "]"
		}
		all = append(all, jsonscan.MembersOf(doc)...)
	}
	return datum.ParseJSONB(jsonscan.ContainerOf('[', all))
}

// Errorf returns an InvalidValue error.
func Errorf(format string, args ...any) error {
	return problem.New(problem.InvalidValue, format, args...)
}

// Delete is -, with a key, a list of keys or an index.
func Delete(doc string, what datum.Value) (datum.Value, error) {
	switch {
	case !jsonscan.IsContainer(doc):
		return datum.Value{}, Errorf("cannot delete from scalar")
	case what.Kind() == datum.Text:
		what = datum.ListOf([]datum.Value{what})
	case what.Kind() == datum.List:
	case doc[0] == '{':
		return datum.Value{}, Errorf("cannot delete from object using integer index")
	default:
		return Edit{}.Apply(doc, []datum.Value{datum.TextOf(what.String())})
	}
	listed := map[datum.Value]bool{}
	for _, key := range *what.RawList() {
		listed[key] = key.Kind() != datum.Null
	}
	return datum.ParseJSONB(jsonscan.ContainerOf(doc[0], slices.DeleteFunc(jsonscan.MembersOf(doc), func(m jsonscan.Member) bool { return listed[keyIn(m, doc)] })))
}

// Edit changes the value at a path. The zero Edit deletes it.
type Edit struct {
	Value                 string
	Create, Insert, After bool
}

// Apply returns the edited document.
func (e Edit) Apply(doc string, path []datum.Value) (datum.Value, error) {
	if !jsonscan.IsContainer(doc) {
		return datum.Value{}, Errorf("cannot change a path in a scalar")
	}
	if len(path) == 0 || len(doc) == len("[]") && !e.Create {
		return Of(doc), nil
	}
	doc, err := e.within(doc, path)
	if err != nil {
		return datum.Value{}, err
	}
	return datum.ParseJSONB(doc)
}

func (e Edit) within(doc string, path []datum.Value) (string, error) {
	if path[0].IsNull() {
		return "", Errorf("a path element is null")
	}
	if !jsonscan.IsContainer(doc) {
		return doc, nil
	}
	members, added := jsonscan.MembersOf(doc), jsonscan.Member{Name: path[0].RawString(), Raw: e.Value}
	i, err := memberIndex(doc, members, added.Name)
	switch {
	case err != nil:
	case i < 0 || i >= len(members):
		if e.Create && len(path) == 1 {
			members = slices.Insert(members, max(0, min(i, len(members))), added)
		}
	case len(path) > 1:
		members[i].Raw, err = e.within(members[i].Raw, path[1:])
	case e.Value == "":
		members = slices.Delete(members, i, i+1)
	case !e.Insert:
		members[i] = added
	case doc[0] == '{':
		err = Errorf("cannot replace existing key")
	case e.After:
		members = slices.Insert(members, i+1, added)
	default:
		members = slices.Insert(members, i, added)
	}
	return jsonscan.ContainerOf(doc[0], members), err
}

// memberIndex returns the index that a step of a path refers to. It may be out of range.
func memberIndex(doc string, members []jsonscan.Member, step string) (int, error) {
	if doc[0] == '{' {
		return slices.IndexFunc(members, func(m jsonscan.Member) bool { return m.Name == step }), nil
	}
	i, err := strconv.Atoi(step)
	if err != nil {
		return 0, Errorf("path element is not an integer: %q", problem.Shorten(step))
	}
	if i < 0 {
		i += len(members)
	}
	return i, nil
}

// StripNulls removes the members of objects whose value is null, at every level.
func StripNulls(doc string) string {
	if !jsonscan.IsContainer(doc) {
		return doc
	}
	members := slices.DeleteFunc(jsonscan.MembersOf(doc), func(m jsonscan.Member) bool { return doc[0] == '{' && m.Raw == "null" })
	for i := range members {
		members[i].Raw = StripNulls(members[i].Raw)
	}
	return jsonscan.ContainerOf(doc[0], members)
}

// AppendPretty stops once the text exceeds the size limit.
func AppendPretty(dst []byte, doc, newline string) []byte {
	if !jsonscan.IsContainer(doc) {
		return append(dst, doc...)
	}
	dst, inner := append(dst, doc[0]), newline+"    "
	for i, m := range jsonscan.MembersOf(doc) {
		if len(dst) > datum.MaxTextSize {
			break
		}
		if i > 0 {
			dst = append(dst, ',')
		}
		if dst = append(dst, inner...); doc[0] == '{' {
			dst = append(jsonscan.AppendString(dst, m.Name), ": "...)
		}
		dst = AppendPretty(dst, m.Raw, inner)
	}
	return append(append(dst, newline...), doc[len(doc)-1])
}

// BuildObject returns the object of alternating keys and values.
func BuildObject(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	if len(v)%2 != 0 {
		return datum.Value{}, Errorf("argument list must have even number of elements")
	}
	var members []jsonscan.Member
	for pair := range slices.Chunk(v, 2) {
		if k := pair[0].Kind(); k == datum.Null || k == datum.List || k.IsJSON() {
			return datum.Value{}, Errorf("the key of an object must be a scalar that is not null")
		}
		members = append(members, jsonscan.Member{Name: Text(string(datum.AppendWithScales(nil, pair[0]))).RawString(), Raw: string(datum.AppendToJSONB(nil, pair[1]))})
	}
	return datum.ParseJSONB(jsonscan.ContainerOf('{', members))
}

// MergeObjects joins the objects in an array, for jsonb_object_agg.
func MergeObjects(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	var all []jsonscan.Member
	for _, m := range jsonscan.MembersOf(v[0].RawString()) {
		all = append(all, jsonscan.MembersOf(m.Raw)...)
	}
	return datum.ParseJSONB(jsonscan.ContainerOf('{', all))
}

// MemberLines returns a line for each member of v[0], whose type must be v[1]. A member of an object
// becomes an array of its name and value. DuckDB turns the lines into rows.
func MemberLines(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	if got := jsonscan.TypeName(v[0].RawString()); got != v[1].RawString() {
		return datum.Value{}, Errorf("the JSONB value has the type %s, not %s", got, v[1].RawString())
	}
	var lines []string
	for _, m := range jsonscan.MembersOf(v[0].RawString()) {
		if v[1].RawString() == "object" {
			m.Raw = "[" + string(jsonscan.AppendString(nil, m.Name)) + "," + m.Raw + "]"
		}
		lines = append(lines, m.Raw)
	}
	if lines == nil {
		return datum.Value{}, nil
	}
	return datum.TextOf(strings.Join(lines, "\n")), nil
}
