package expr

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
)

// The functions in this file take JSON in normal form. The empty string stands for a missing value.

// jsonMember is a member of an object, or an element of an array, whose name is empty.
type jsonMember struct{ name, raw string }

func isContainer(doc string) bool { return doc[0] == '[' || doc[0] == '{' }

// membersOf returns the members of a container, or a scalar as the only element.
func membersOf(doc string) (all []jsonMember) {
	switch sc := (jsonScan{s: doc}); doc[0] {
	case '{':
		sc.object(0, func(name, raw string) bool { all = append(all, jsonMember{unquoteJSON(name), raw}); return true })
	case '[':
		sc.array(0, func(_ int, raw string) bool { all = append(all, jsonMember{raw: raw}); return true })
	default:
		all = []jsonMember{{raw: doc}}
	}
	return all
}

// containerOf returns the array or object that begins with bracket. It is not in normal form.
func containerOf(bracket byte, members []jsonMember) string {
	out := []byte{bracket}
	for i, m := range members {
		if i > 0 {
			out = append(out, ',')
		}
		if bracket == '{' {
			out = append(AppendJSONString(out, m.name), ':')
		}
		out = append(out, m.raw...)
	}
	return string(append(out, bracket+2))
}

func jsonbType(doc string) string {
	return [...]string{"number", "object", "array", "string", "boolean", "boolean", "null"}[strings.IndexByte(`{["tfn`, doc[0])+1]
}

func jsonbOf(raw string) Value {
	if raw == "" {
		return Value{}
	}
	return Value{kind: JSONB, str: raw}
}

func jsonbText(raw string) Value {
	switch {
	case raw == "" || raw == "null":
		return Value{}
	case raw[0] == '"':
		return TextOf(unquoteJSON(raw))
	}
	return TextOf(raw)
}

func elementAt(doc string, i int) string {
	return jsonStep{array: true, index: max(i, -i), fromBack: i < 0}.find(doc)
}

// jsonbGet is ->. As for JSON, a key such as $.a is a path, unless the object has it.
func jsonbGet(doc string, key Value) (string, error) {
	if key.kind != Text {
		if !isContainer(doc) {
			doc = "[" + doc + "]"
		}
		return elementAt(doc, int(key.Int())), nil
	}
	found := jsonStep{key: key.str}.find(doc)
	if pointer, ok := strings.CutPrefix(key.str, "/"); ok && found == "" {
		var path []Value
		for step := range strings.SplitSeq(pointer, "/") {
			path = append(path, TextOf(strings.ReplaceAll(strings.ReplaceAll(step, "~1", "/"), "~0", "~")))
		}
		return jsonbGetPath(doc, path), nil
	}
	if found != "" || key.str != "$" && !strings.HasPrefix(key.str, "$.") && !strings.HasPrefix(key.str, "$[") {
		return found, nil
	}
	path, err := parsePath(key.str)
	return path.find(doc), err
}

func jsonbGetPath(doc string, path []Value) string {
	for _, step := range path {
		if step.kind == Null || doc == "" {
			return ""
		}
		if i, err := strconv.Atoi(step.str); err == nil && doc[0] == '[' {
			doc = elementAt(doc, i)
		} else {
			doc = jsonStep{key: step.str}.find(doc)
		}
	}
	return doc
}

// jsonbContains is @>. Its work can be quadratic, so it charges b as it goes.
func jsonbContains(b *Budget, doc, part string) (Value, error) {
	if doc[0] == '[' && !isContainer(part) {
		part = "[" + part + "]"
	}
	if found := containsPart(b, trimScales(doc), trimScales(part)); !b.Exceeded() {
		return BoolOf(found), nil
	}
	return Value{}, b.err()
}

func containsPart(b *Budget, doc, part string) bool {
	if b.Spend(Cost{Steps: 16 + 4*int64(len(doc)+len(part))}) != nil || doc[0] != part[0] || !isContainer(doc) {
		return doc == part
	}
	members, byName := membersOf(doc), map[string]string{}
	for _, m := range members {
		if doc[0] == '[' {
			m.name = m.raw
		}
		byName[m.name] = m.raw
	}
	return !slices.ContainsFunc(membersOf(part), func(want jsonMember) bool {
		within := func(m jsonMember) bool { return m.raw != "" && containsPart(b, m.raw, want.raw) }
		if doc[0] == '{' {
			return !within(jsonMember{raw: byName[want.name]})
		}
		return byName[want.raw] == "" && (!isContainer(want.raw) || !slices.ContainsFunc(members, within))
	})
}

// keyIn returns what ? and - compare with a text: the name of a member, or an element that is a string.
func (m jsonMember) keyIn(doc string) Value {
	if doc[0] == '{' {
		return TextOf(m.name)
	}
	if m.raw[0] == '"' {
		return jsonbText(m.raw)
	}
	return Value{}
}

func jsonbExists(doc string, keys []Value, all bool) Value {
	has := map[Value]bool{}
	for _, m := range membersOf(doc) {
		has[m.keyIn(doc)] = true
	}
	return BoolOf(slices.ContainsFunc(keys, func(key Value) bool { return key.kind != Null && has[key] != all }) != all)
}

func jsonbConcat(a, b string) (Value, error) {
	if a[0] == '{' && b[0] == '{' {
		return parseJSONB(containerOf('{', append(membersOf(a), membersOf(b)...)))
	}
	var all []jsonMember
	for _, doc := range []string{a, b} {
		if doc[0] == '{' {
			doc = "[" + doc + "]"
		}
		all = append(all, membersOf(doc)...)
	}
	return parseJSONB(containerOf('[', all))
}

func jsonbError(format string, args ...any) error {
	return problem.New(problem.InvalidValue, format, args...)
}

// jsonbDelete is -, with a key, a list of keys or an index.
func jsonbDelete(doc string, what Value) (Value, error) {
	switch {
	case !isContainer(doc):
		return Value{}, jsonbError("cannot delete from scalar")
	case what.kind == Text:
		what = ListOf([]Value{what})
	case what.kind == List:
	case doc[0] == '{':
		return Value{}, jsonbError("cannot delete from object using integer index")
	default:
		return jsonbEdit{}.apply(doc, []Value{TextOf(what.String())})
	}
	listed := map[Value]bool{}
	for _, key := range *what.list {
		listed[key] = key.kind != Null
	}
	return parseJSONB(containerOf(doc[0], slices.DeleteFunc(membersOf(doc), func(m jsonMember) bool { return listed[m.keyIn(doc)] })))
}

// jsonbEdit changes the value at a path. The zero jsonbEdit deletes it.
type jsonbEdit struct {
	value                 string
	create, insert, after bool
}

func (e jsonbEdit) apply(doc string, path []Value) (Value, error) {
	if !isContainer(doc) {
		return Value{}, jsonbError("cannot change a path in a scalar")
	}
	if len(path) == 0 || len(doc) == len("[]") && !e.create {
		return jsonbOf(doc), nil
	}
	doc, err := e.within(doc, path)
	if err != nil {
		return Value{}, err
	}
	return parseJSONB(doc)
}

func (e jsonbEdit) within(doc string, path []Value) (string, error) {
	if path[0].kind == Null {
		return "", jsonbError("a path element is null")
	}
	if !isContainer(doc) {
		return doc, nil
	}
	members, added := membersOf(doc), jsonMember{path[0].str, e.value}
	i, err := memberIndex(doc, members, added.name)
	switch {
	case err != nil:
	case i < 0 || i >= len(members):
		if e.create && len(path) == 1 {
			members = slices.Insert(members, max(0, min(i, len(members))), added)
		}
	case len(path) > 1:
		members[i].raw, err = e.within(members[i].raw, path[1:])
	case e.value == "":
		members = slices.Delete(members, i, i+1)
	case !e.insert:
		members[i] = added
	case doc[0] == '{':
		err = jsonbError("cannot replace existing key")
	case e.after:
		members = slices.Insert(members, i+1, added)
	default:
		members = slices.Insert(members, i, added)
	}
	return containerOf(doc[0], members), err
}

// memberIndex returns the index that a step of a path refers to. It may be out of range.
func memberIndex(doc string, members []jsonMember, step string) (int, error) {
	if doc[0] == '{' {
		return slices.IndexFunc(members, func(m jsonMember) bool { return m.name == step }), nil
	}
	i, err := strconv.Atoi(step)
	if err != nil {
		return 0, jsonbError("path element is not an integer: %q", shorten(step))
	}
	if i < 0 {
		i += len(members)
	}
	return i, nil
}

func stripNulls(doc string) string {
	if !isContainer(doc) {
		return doc
	}
	members := slices.DeleteFunc(membersOf(doc), func(m jsonMember) bool { return doc[0] == '{' && m.raw == "null" })
	for i := range members {
		members[i].raw = stripNulls(members[i].raw)
	}
	return containerOf(doc[0], members)
}

// appendPretty stops once the text exceeds maxTextSize.
func appendPretty(dst []byte, doc, newline string) []byte {
	if !isContainer(doc) {
		return append(dst, doc...)
	}
	dst, inner := append(dst, doc[0]), newline+"    "
	for i, m := range membersOf(doc) {
		if len(dst) > maxTextSize {
			break
		}
		if i > 0 {
			dst = append(dst, ',')
		}
		if dst = append(dst, inner...); doc[0] == '{' {
			dst = append(AppendJSONString(dst, m.name), ": "...)
		}
		dst = appendPretty(dst, m.raw, inner)
	}
	return append(append(dst, newline...), doc[len(doc)-1])
}

func buildObject(_ *Budget, v []Value) (Value, error) {
	if len(v)%2 != 0 {
		return Value{}, jsonbError("argument list must have even number of elements")
	}
	var members []jsonMember
	for pair := range slices.Chunk(v, 2) {
		if k := pair[0].kind; k == Null || k == List || k.IsJSON() {
			return Value{}, jsonbError("the key of an object must be a scalar that is not null")
		}
		members = append(members, jsonMember{jsonbText(string(AppendWithScales(nil, pair[0]))).str, string(AppendToJSONB(nil, pair[1]))})
	}
	return parseJSONB(containerOf('{', members))
}

// mergeObjects joins the objects in an array, for jsonb_object_agg.
func mergeObjects(_ *Budget, v []Value) (Value, error) {
	var all []jsonMember
	for _, m := range membersOf(v[0].str) {
		all = append(all, membersOf(m.raw)...)
	}
	return parseJSONB(containerOf('{', all))
}

// memberLines returns a line for each member of v[0], whose type must be v[1]. A member of an object
// becomes an array of its name and value. DuckDB turns the lines into rows.
func memberLines(_ *Budget, v []Value) (Value, error) {
	if got := jsonbType(v[0].str); got != v[1].str {
		return Value{}, jsonbError("the JSONB value has the type %s, not %s", got, v[1].str)
	}
	var lines []string
	for _, m := range membersOf(v[0].str) {
		if v[1].str == "object" {
			m.raw = "[" + string(AppendJSONString(nil, m.name)) + "," + m.raw + "]"
		}
		lines = append(lines, m.raw)
	}
	if lines == nil {
		return Value{}, nil
	}
	return TextOf(strings.Join(lines, "\n")), nil
}
