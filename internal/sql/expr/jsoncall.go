package expr

import "kalamlog.dev/kalam/internal/problem"

func jsonFunctions() []function {
	return []function{
		{
			call: "json_extract(json, path)", about: "the value at a path or key; equivalent to `->`", example: `json_extract('{"a": {"b": 1}}', '$.a.b')`,
			bind: exactly(2, func(c *compiler, _ string, xs []operand) (operand, error) { return c.jsonArrow("->", xs[0], xs[1]) }),
		},
		{
			call: "json_extract_string(json, path)", aliases: "json_extract_path_text", about: "the value at a path or key, as text; equivalent to `->>`", example: `json_extract_string('{"a": "b"}', 'a')`,
			bind: exactly(2, func(c *compiler, _ string, xs []operand) (operand, error) { return c.jsonArrow("->>", xs[0], xs[1]) }),
		},
		{
			call: "json_exists(json, path)", about: "whether a value exists at the path, even if it is `null`", example: `json_exists('{"a": null}', '$.a')`,
			bind: exactly(2, (*compiler).jsonExists),
		},
		{
			call: "json_type(json)", about: "the type of the value: OBJECT, ARRAY, VARCHAR, BOOLEAN, NULL, UBIGINT, BIGINT or DOUBLE", example: `json_type('[1, 2]')`,
			bind: exactly(1, (*compiler).jsonType),
		},
		{
			call: "json_array_length(json [, path])", about: "the number of elements, or 0 if the value is not an array", example: `json_array_length('[1, 2]')`,
			bind: (*compiler).jsonParts,
		},
		{call: "json_keys(json)", about: "the keys of an object", example: `json_keys('{"a": 1, "b": 2}')`, bind: exactly(1, (*compiler).jsonParts)},
		{
			call: "json_valid(text)", about: "whether the text is valid JSON", example: `json_valid('{"a"}')`,
			bind: strict(typeOf(Bool), func(v arguments) (Value, error) { return BoolOf(ValidJSON(v[0].str)), nil }, Text),
		},
	}
}

func (c *compiler) jsonType(name string, xs []operand) (operand, error) {
	if k := xs[0].typ.Kind; k != JSON && k != Text {
		return operand{}, wrongArguments(name, xs)
	}
	return strict1(xs[0], typeOf(Text), jsonTypeOf), nil
}

func (c *compiler) jsonExists(name string, xs []operand) (operand, error) {
	a, path, err := c.jsonArguments(name, xs[0], xs[1])
	if err != nil {
		return operand{}, err
	}
	if path == nil {
		return constantOf(Value{}, typeOf(Bool)), nil
	}
	if xs[1].typ.Kind != Text {
		return operand{}, wrongArguments(name, xs)
	}
	return strict1(a, typeOf(Bool), func(v Value) (Value, error) {
		if v.kind == Text && !ValidJSON(v.str) {
			return Value{}, problem.New(problem.InvalidValue, "%q is not valid JSON", shorten(v.str))
		}
		return BoolOf(path.find(v.str) != ""), nil
	}), nil
}

// jsonTypeOf returns DuckDB's name for the type of a JSON value.
func jsonTypeOf(v Value) (Value, error) {
	if v.kind == Text && !ValidJSON(v.str) {
		return Value{}, problem.New(problem.InvalidValue, "%q is not valid JSON", shorten(v.str))
	}
	sc := jsonScan{s: v.str}
	switch c := sc.peek(); c {
	case '{':
		return TextOf("OBJECT"), nil
	case '[':
		return TextOf("ARRAY"), nil
	case '"':
		return TextOf("VARCHAR"), nil
	case 't', 'f':
		return TextOf("BOOLEAN"), nil
	case 'n':
		return TextOf("NULL"), nil
	}
	start := sc.pos
	sc.number()
	n, _ := jsonScalar(v.str[start:sc.pos])
	switch {
	case n.kind != hugeInt:
		return TextOf("DOUBLE"), nil
	case n.int128().negative():
		return TextOf("BIGINT"), nil
	}
	return TextOf("UBIGINT"), nil
}

// jsonParts binds json_array_length and json_keys, of a value or of the one at a path in it. The
// length of a value that is no array is 0.
func (c *compiler) jsonParts(name string, xs []operand) (operand, error) {
	path := constantOf(TextOf("$"), typeOf(Text))
	if len(xs) == 0 || len(xs) > 2 {
		return operand{}, wrongArguments(name, xs)
	}
	if len(xs) == 2 {
		path = xs[1]
	}
	t := typeOf(BigInt)
	if name == "json_keys" {
		t = listType(typeOf(Text))
	}
	a, steps, err := c.jsonArguments(name, xs[0], path)
	if err != nil {
		return operand{}, err
	}
	if steps == nil {
		return constantOf(Value{}, t), nil
	}
	a = c.charged(a, keysPrice)
	return strict1(a, t, func(v Value) (Value, error) {
		if v.kind == Text && !ValidJSON(v.str) {
			return Value{}, problem.New(problem.InvalidValue, "%q is not valid JSON", shorten(v.str))
		}
		raw := steps.find(v.str)
		if raw == "" {
			return Value{}, nil
		}
		n, keys := int64(0), []Value{}
		switch sc := (jsonScan{s: raw}); raw[0] {
		case '[':
			sc.array(0, func(int, string) bool { n++; return true })
		case '{':
			sc.object(0, func(key, _ string) bool { keys = append(keys, TextOf(unquoteJSON(key))); return true })
		}
		if name == "json_keys" {
			return ListOf(keys), nil
		}
		return IntOf(BigInt, n), nil
	}), nil
}
