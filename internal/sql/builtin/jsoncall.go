package builtin

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonb"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/internal/sql/operand"
)

func jsonFunctions() []function {
	return []function{
		{
			call: "json_extract(json, path)", about: "the value at a path or key; equivalent to `->`", example: `json_extract('{"a": {"b": 1}}', '$.a.b')`,
			bind: exactly(2, func(c *operand.Builder, _ string, xs []operand.Operand) (operand.Operand, error) {
				return jsonArrow(c, "->", xs[0], xs[1])
			}),
		},
		{
			call: "json_extract_string(json, path)", aliases: "json_extract_path_text", about: "the value at a path or key, as text; equivalent to `->>`", example: `json_extract_string('{"a": "b"}', 'a')`,
			bind: exactly(2, func(c *operand.Builder, _ string, xs []operand.Operand) (operand.Operand, error) {
				return jsonArrow(c, "->>", xs[0], xs[1])
			}),
		},
		{
			call: "json_exists(json, path)", about: "whether a value exists at the path, even if it is `null`", example: `json_exists('{"a": null}', '$.a')`,
			bind: exactly(2, jsonExists),
		},
		{
			call: "json_type(json)", about: "the type of the value: OBJECT, ARRAY, VARCHAR, BOOLEAN, NULL, UBIGINT, BIGINT or DOUBLE", example: `json_type('[1, 2]')`,
			bind: exactly(1, jsonType),
		},
		{
			call: "json_array_length(json [, path])", about: "the number of elements, or 0 if the value is not an array", example: `json_array_length('[1, 2]')`,
			bind: jsonParts,
		},
		{call: "json_keys(json)", about: "the keys of an object", example: `json_keys('{"a": 1, "b": 2}')`, bind: exactly(1, jsonParts)},
		{
			call: "json_valid(text)", about: "whether the text is valid JSON", example: `json_valid('{"a"}')`,
			bind: strict(datum.TypeOfKind(datum.Bool), func(v operand.Arguments) (datum.Value, error) {
				return datum.BoolOf(jsonscan.Valid(v[0].RawString())), nil
			}, datum.Text),
		},
	}
}

func jsonType(_ *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	if k := xs[0].Type.Kind; k != datum.JSON && k != datum.Text {
		return operand.Operand{}, wrongArguments(name, xs)
	}
	return operand.Strict1(xs[0], datum.TypeOfKind(datum.Text), jsonTypeOf), nil
}

func jsonExists(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	a, path, err := jsonArguments(c, name, xs[0], xs[1])
	if err != nil {
		return operand.Operand{}, err
	}
	if path == nil {
		return operand.ConstantOf(datum.Value{}, datum.TypeOfKind(datum.Bool)), nil
	}
	if xs[1].Type.Kind != datum.Text {
		return operand.Operand{}, wrongArguments(name, xs)
	}
	return operand.Strict1(a, datum.TypeOfKind(datum.Bool), func(v datum.Value) (datum.Value, error) {
		if v.Kind() == datum.Text && !jsonscan.Valid(v.RawString()) {
			return datum.Value{}, problem.New(problem.InvalidValue, "%q is not valid JSON", problem.Shorten(v.RawString()))
		}
		return datum.BoolOf(path.Find(v.RawString()) != ""), nil
	}), nil
}

// jsonTypeOf returns DuckDB's name for the type of a JSON value.
func jsonTypeOf(v datum.Value) (datum.Value, error) {
	if v.Kind() == datum.Text && !jsonscan.Valid(v.RawString()) {
		return datum.Value{}, problem.New(problem.InvalidValue, "%q is not valid JSON", problem.Shorten(v.RawString()))
	}
	sc := jsonscan.Scanner{Text: v.RawString()}
	switch c := sc.Peek(); c {
	case '{':
		return datum.TextOf("OBJECT"), nil
	case '[':
		return datum.TextOf("ARRAY"), nil
	case '"':
		return datum.TextOf("VARCHAR"), nil
	case 't', 'f':
		return datum.TextOf("BOOLEAN"), nil
	case 'n':
		return datum.TextOf("NULL"), nil
	}
	start := sc.Pos
	sc.Number()
	n, _ := datum.JSONScalar(v.RawString()[start:sc.Pos])
	switch {
	case n.Kind() != datum.HugeInt:
		return datum.TextOf("DOUBLE"), nil
	case n.Unscaled().Negative():
		return datum.TextOf("BIGINT"), nil
	}
	return datum.TextOf("UBIGINT"), nil
}

// jsonParts binds json_array_length and json_keys, of a value or of the one at a path in it. The
// length of a value that is no array is 0.
func jsonParts(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	path := operand.ConstantOf(datum.TextOf("$"), datum.TypeOfKind(datum.Text))
	if len(xs) == 0 || len(xs) > 2 {
		return operand.Operand{}, wrongArguments(name, xs)
	}
	if len(xs) == 2 {
		path = xs[1]
	}
	t := datum.TypeOfKind(datum.BigInt)
	if name == "json_keys" {
		t = datum.ListType(datum.TypeOfKind(datum.Text))
	}
	a, steps, err := jsonArguments(c, name, xs[0], path)
	if err != nil {
		return operand.Operand{}, err
	}
	if steps == nil {
		return operand.ConstantOf(datum.Value{}, t), nil
	}
	a = c.Charged(a, keysPrice)
	return operand.Strict1(a, t, func(v datum.Value) (datum.Value, error) {
		if v.Kind() == datum.Text && !jsonscan.Valid(v.RawString()) {
			return datum.Value{}, problem.New(problem.InvalidValue, "%q is not valid JSON", problem.Shorten(v.RawString()))
		}
		raw := steps.Find(v.RawString())
		if raw == "" {
			return datum.Value{}, nil
		}
		n, keys := int64(0), []datum.Value{}
		switch sc := (jsonscan.Scanner{Text: raw}); raw[0] {
		case '[':
			sc.Array(0, func(int, string) bool { n++; return true })
		case '{':
			sc.Object(0, func(key, _ string) bool { keys = append(keys, datum.TextOf(jsonscan.Unquote(key))); return true })
		}
		if name == "json_keys" {
			return datum.ListOf(keys), nil
		}
		return datum.IntOf(datum.BigInt, n), nil
	}), nil
}

// jsonArrow binds -> and ->>, which are also called json_extract and json_extract_string.
func jsonArrow(c *operand.Builder, op string, a, b operand.Operand) (operand.Operand, error) {
	a, path, err := jsonArguments(c, op, a, b)
	if err != nil {
		return operand.Operand{}, err
	}
	t := datum.TypeOfKind(datum.JSON)
	if op == "->>" {
		t = datum.TypeOfKind(datum.Text)
	}
	if path == nil {
		null := operand.ConstantOf(datum.Value{}, t)
		null.Literal = t.Kind == datum.Text
		return null, nil
	}
	return operand.Strict1(a, t, func(v datum.Value) (datum.Value, error) {
		if v.Kind() == datum.Text && !jsonscan.Valid(v.RawString()) {
			return datum.Value{}, problem.New(problem.InvalidValue, "%q is not valid JSON", problem.Shorten(v.RawString()))
		}
		raw := path.Find(v.RawString())
		switch {
		case raw == "":
			return datum.Value{}, nil
		case op == "->":
			return datum.JSONOf(string(datum.AppendCompact(nil, raw))), nil
		case raw[0] == 'n':
			return datum.Value{}, nil
		}
		return datum.TextOf(datum.JSONText(raw)), nil
	}), nil
}

// jsonArguments checks the operands of a JSON function: JSON or text, and a constant path. The
// returned path is nil if it is NULL.
func jsonArguments(c *operand.Builder, name string, a, b operand.Operand) (operand.Operand, *jsonb.Path, error) {
	if a.Type.Kind == datum.Blob {
		return a, nil, problem.New(problem.TypeMismatch, "%s needs JSON, not %s", name, a.Type).WithHint("write decode(...)::JSON if it holds JSON")
	}
	if a.Type.Kind != datum.JSON && a.Type.Kind != datum.Text && a.Type.Kind != datum.Null {
		return a, nil, problem.New(problem.TypeMismatch, "%s needs JSON, not %s", name, a.Type).WithHint("cast it to JSON")
	}
	if b.Type.Kind != datum.Text && !b.Type.Kind.IsInteger() && b.Type.Kind != datum.Null {
		return a, nil, problem.New(problem.TypeMismatch, "%s needs a key or a place, not %s", name, b.Type)
	}
	if !b.Constant {
		return a, nil, problem.New(problem.Unsupported, "%s needs a constant key or path", name)
	}
	if b.Value.IsNull() || a.Type.Kind == datum.Null {
		return a, nil, nil
	}
	path, err := jsonb.ParsePath(b.Value)
	if err != nil {
		return a, nil, err
	}
	return c.Charged(a, datum.JSONPrice), &path, nil
}
