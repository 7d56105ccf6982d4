package pgeval

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
)

// These functions keep the spelling of JSON values. Those that return lists return the values as texts.
func jsonFunctions() []builtin.Extension {
	return []builtin.Extension{
		define("pg_json_get(JSON, ANY) JSON", jsonGet(jsonValue)),
		define("pg_json_get_text(JSON, ANY) TEXT", jsonGet(jsonUnquoted)),
		define("pg_json_typeof(JSON) TEXT", mapText(func(s string) string { return jsonType(parseJSON(s)) })),
		define("pg_json_array_length(JSON) INTEGER", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			array := parseJSON(v[0].Str())
			return datum.IntOf(datum.Integer, array.Get("#").Int()), expectJSON(array, "array")
		}),
		define("pg_json_keys(JSON, TEXT) JSON", jsonMembers(func(key, _ gjson.Result) datum.Value { return datum.TextOf(key.Str) })),
		define("pg_json_values(JSON, TEXT) JSON", jsonMembers(func(_, value gjson.Result) datum.Value { return datum.TextOf(value.Raw) })),
		define("pg_json_texts(JSON, TEXT) JSON", jsonMembers(func(_, value gjson.Result) datum.Value { return jsonUnquoted(value) })),
		define("pg_json_strip_nulls(JSON) JSON", func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
			out, err := appendWithoutNulls(b, nil, parseJSON(v[0].Str()))
			return datum.JSONOf(string(out)), err
		}),
		define("pg_json_path_query(JSON, TEXT) JSON", jsonPathQuery),
		define("pg_json_path_first(JSON, TEXT) JSONB", func(b *meter.Budget, v []datum.Value) (datum.Value, error) { return firstElement(jsonPathQuery(b, v)) }),
	}
}

func parseJSON(s string) gjson.Result { return gjson.Parse(strings.TrimSpace(s)) }

func jsonValue(r gjson.Result) datum.Value {
	return choose(r.Exists(), datum.JSONOf(r.Raw), datum.Value{})
}

func jsonUnquoted(r gjson.Result) datum.Value {
	return choose(r.Type == gjson.Null, datum.Value{}, datum.TextOf(choose(r.Type == gjson.String, r.Str, r.Raw)))
}

func jsonType(r gjson.Result) string {
	switch r.Type {
	case gjson.JSON:
		return choose(r.IsArray(), "array", "object")
	case gjson.True, gjson.False:
		return "boolean"
	default:
		return strings.ToLower(r.Type.String())
	}
}

func expectJSON(r gjson.Result, want string) error {
	if got := jsonType(r); got != want {
		return invalid("22023", "the JSON value has the type %s, not %s", got, want)
	}
	return nil
}

// scanJSON charges b for one pass over r.
func scanJSON(b *meter.Budget, r gjson.Result) error {
	return b.Spend(datum.Cost{Steps: 32 + 8*int64(len(r.Raw))})
}

// jsonMember returns the last member of an object with a name.
func jsonMember(object gjson.Result, name string) (found gjson.Result) {
	if object.IsObject() {
		for key, value := range object.ForEach {
			if key.Str == name {
				found = value
			}
		}
	}
	return found
}

// jsonElement returns an element of an array. A negative index counts from the end.
func jsonElement(array gjson.Result, i int64) gjson.Result {
	if i < 0 {
		i += array.Get("#").Int()
	}
	if i < 0 || !array.IsArray() {
		return gjson.Result{}
	}
	return array.Get(strconv.FormatInt(i, 10))
}

// jsonGet takes a key, an index or a path.
func jsonGet(result func(gjson.Result) datum.Value) builtin.Evaluator {
	return func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
		r := parseJSON(v[0].Str())
		if v[1].Kind().IsInteger() {
			return result(jsonElement(r, v[1].Int())), nil
		} else if v[1].Kind() != datum.List {
			return result(jsonMember(r, v[1].String())), nil
		}
		r, err := jsonAtPath(b, r, v[1].List())
		return result(r), err
	}
}

// jsonAtPath returns the last value at a path, which may lead through any of several equal keys.
func jsonAtPath(b *meter.Budget, r gjson.Result, path []datum.Value) (found gjson.Result, err error) {
	if len(path) == 0 {
		return r, nil
	}
	if err = scanJSON(b, r); err != nil || path[0].IsNull() || r.Type != gjson.JSON {
		return found, err
	}
	step := path[0].String()
	if i, err := strconv.ParseInt(step, 10, 32); err == nil && r.IsArray() {
		return jsonAtPath(b, jsonElement(r, i), path[1:])
	}
	for key, value := range r.ForEach {
		if key.Type == gjson.String && key.Str == step && err == nil {
			if value, err = jsonAtPath(b, value, path[1:]); value.Exists() {
				found = value
			}
		}
	}
	return found, err
}

// jsonMembers takes a value and the type that it must have.
func jsonMembers(result func(key, value gjson.Result) datum.Value) builtin.Evaluator {
	return func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
		r := parseJSON(v[0].Str())
		if err := cmp.Or(expectJSON(r, v[1].Str()), reserve(b, elementBytes*strings.Count(r.Raw, ","))); err != nil {
			return datum.Value{}, err
		}
		var out []datum.Value
		for key, value := range r.ForEach {
			out = append(out, result(key, value))
		}
		return datum.ListOf(out), nil
	}
}

func appendWithoutNulls(b *meter.Budget, out []byte, r gjson.Result) (_ []byte, err error) {
	if r.Type == gjson.String {
		return appendJSONString(out, r.Str), nil
	} else if err = scanJSON(b, r); err != nil || r.Type != gjson.JSON {
		return append(out, r.Raw...), err
	}
	out, separator := append(out, r.Raw[0]), ""
	for key, value := range r.ForEach {
		if r.IsObject() && value.Type == gjson.Null {
			continue
		}
		if out, separator = append(out, separator...), ","; r.IsObject() {
			out = append(appendJSONString(out, key.Str), ':')
		}
		if out, err = appendWithoutNulls(b, out, value); err != nil {
			return nil, err
		}
	}
	return append(out, r.Raw[len(r.Raw)-1]), nil
}

var (
	jsonPathRoot = regexp.MustCompile(`^\s*(?:lax\s+)?\$\s*`)
	jsonPathStep = regexp.MustCompile(`^(?:\.(\*|[\pL_][\pL\w]*|"(?:[^"\\]|\\["\\/bfnrt])*")|\[\s*(\*|last|0|[1-9]\d{0,8})\s*\])\s*`)
	errJSONPath  = unsupported("a JSON path with anything but keys, indexes and wildcards")
)

// jsonPathQuery evaluates a path of accessors in lax mode.
func jsonPathQuery(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	root := jsonPathRoot.FindString(v[1].Str())
	if root == "" {
		return datum.Value{}, errJSONPath
	}
	items := []datum.Value{datum.TextOf(v[0].Str())}
	for rest := v[1].Str()[len(root):]; rest != ""; {
		m := jsonPathStep.FindStringSubmatch(rest)
		if m == nil {
			return datum.Value{}, errJSONPath
		}
		var next []datum.Value
		for _, item := range items {
			r := parseJSON(item.Str())
			if err := cmp.Or(scanJSON(b, r), reserve(b, len(m[0])+elementBytes*strings.Count(r.Raw, ","))); err != nil {
				return datum.Value{}, err
			}
			next = appendAccessed(next, r, m[1], m[2])
		}
		items, rest = next, rest[len(m[0]):]
	}
	return datum.ListOf(items), nil
}

// appendAccessed applies either a key or an index. Both treat a value that is not an array as an
// array of that value.
func appendAccessed(out []datum.Value, r gjson.Result, key, index string) []datum.Value {
	elements, name := []gjson.Result{r}, key
	if r.IsArray() {
		elements = r.Array()
	}
	if strings.HasPrefix(key, `"`) {
		name = gjson.Parse(key).Str
	}
	for i, e := range elements {
		if index == "*" || index == strconv.Itoa(i) || index == "last" && i == len(elements)-1 {
			out = append(out, datum.TextOf(e.Raw))
		} else if key != "" && e.IsObject() {
			for member, value := range e.ForEach {
				if key == "*" || member.Str == name {
					out = append(out, datum.TextOf(value.Raw))
				}
			}
		}
	}
	return out
}
