package expr

func jsonbReaders() []JSONBFunction {
	return []JSONBFunction{
		{
			Name: "jsonb_get", arguments: "jsonb, key", parameters: "jk", Result: JSONB,
			about: "the member or element; equivalent to `->`", example: `'{"a": [1, 2]}', 'a'`,
			eval: func(_ *Budget, v []Value) (Value, error) {
				raw, err := jsonbGet(v[0].str, v[1])
				return jsonbOf(raw), err
			},
		},
		{
			Name: "jsonb_get_text", arguments: "jsonb, key", parameters: "jk", Result: Text,
			about: "the member or element as text; equivalent to `->>`", example: `'{"a": [1, 2]}', 'a'`,
			eval: func(_ *Budget, v []Value) (Value, error) {
				raw, err := jsonbGet(v[0].str, v[1])
				return jsonbText(raw), err
			},
		},
		{
			Name: "jsonb_get_path", arguments: "jsonb, path", parameters: "jp", Result: JSONB,
			about: "the value at a path; equivalent to `#>`", example: `'{"a": [1, 2]}', '{a,0}'`,
			eval: func(_ *Budget, v []Value) (Value, error) { return jsonbOf(jsonbGetPath(v[0].str, *v[1].list)), nil },
		},
		{
			Name: "jsonb_get_path_text", arguments: "jsonb, path", parameters: "jp", Result: Text,
			about: "the value at a path as text; equivalent to `#>>`", example: `'{"a": [1, 2]}', '{a,0}'`,
			eval: func(_ *Budget, v []Value) (Value, error) { return jsonbText(jsonbGetPath(v[0].str, *v[1].list)), nil },
		},
		{
			Name: "jsonb_extract_path", arguments: "jsonb, step, ...", parameters: "jtt*", Result: JSONB,
			about: "the value at a path", example: `'{"a": [1, 2]}', 'a', '1'`,
			eval: func(_ *Budget, v []Value) (Value, error) { return jsonbOf(jsonbGetPath(v[0].str, v[1:])), nil },
		},
		{
			Name: "jsonb_extract_path_text", arguments: "jsonb, step, ...", parameters: "jtt*", Result: Text,
			about: "the value at a path as text", example: `'{"a": [1, 2]}', 'a', '1'`,
			eval: func(_ *Budget, v []Value) (Value, error) { return jsonbText(jsonbGetPath(v[0].str, v[1:])), nil },
		},
	}
}

func jsonbInspectors() []JSONBFunction {
	return []JSONBFunction{
		{
			Name: "jsonb_typeof", arguments: "jsonb", parameters: "j", Result: Text,
			about: "the type: object, array, string, number, boolean or null", example: `'{"a": [1, 2]}'`,
			eval: func(_ *Budget, v []Value) (Value, error) { return TextOf(jsonbType(v[0].str)), nil },
		},
		{
			Name: "jsonb_array_length", arguments: "jsonb", parameters: "j", Result: Integer,
			about: "the number of elements of an array", example: `'[1, 2]'`,
			eval: func(_ *Budget, v []Value) (Value, error) {
				if v[0].str[0] != '[' {
					return Value{}, jsonbError("cannot get array length of a non-array")
				}
				return IntOf(Integer, int64(len(membersOf(v[0].str)))), nil
			},
		},
		{
			Name: "jsonb_pretty", arguments: "jsonb", parameters: "j", Result: Text,
			about: "the value as indented text", example: `'1'`,
			eval: func(_ *Budget, v []Value) (Value, error) {
				return TextOf(string(appendPretty(nil, v[0].str, "\n"))), nil
			},
		},
		{
			Name: "jsonb_contains", arguments: "jsonb, part", parameters: "jj", Result: Bool,
			about: "whether the value contains `part`; equivalent to `@>`", example: `'[1, 2]', '[2]'`,
			eval: func(b *Budget, v []Value) (Value, error) { return jsonbContains(b, v[0].str, v[1].str) },
		},
		{
			Name: "jsonb_contained", arguments: "part, jsonb", parameters: "jj", Result: Bool,
			about: "whether `part` is contained in the value; equivalent to `<@`", example: `'[2]', '[1, 2]'`,
			eval: func(b *Budget, v []Value) (Value, error) { return jsonbContains(b, v[1].str, v[0].str) },
		},
		{
			Name: "jsonb_exists", arguments: "jsonb, key", parameters: "jt", Result: Bool,
			about: "whether the key or string exists at the top level; equivalent to `?`", example: `'{"a": [1, 2]}', 'a'`,
			eval: func(_ *Budget, v []Value) (Value, error) { return jsonbExists(v[0].str, v[1:], false), nil },
		},
		{
			Name: "jsonb_exists_any", arguments: "jsonb, keys", parameters: "jp", Result: Bool,
			about: "whether any of the keys exists", example: `'{"a": [1, 2]}', '{a,b}'`,
			eval: func(_ *Budget, v []Value) (Value, error) { return jsonbExists(v[0].str, *v[1].list, false), nil },
		},
		{
			Name: "jsonb_exists_all", arguments: "jsonb, keys", parameters: "jp", Result: Bool,
			about: "whether all of the keys exist", example: `'{"a": [1, 2]}', '{a,b}'`,
			eval: func(_ *Budget, v []Value) (Value, error) { return jsonbExists(v[0].str, *v[1].list, true), nil },
		},
	}
}

func jsonbBuilders() []JSONBFunction {
	return []JSONBFunction{
		{
			Name: "to_jsonb", arguments: "value", parameters: "a", Result: JSONB,
			about: "the value as JSONB", example: `'a'::TEXT`,
			eval: func(_ *Budget, v []Value) (Value, error) { return parseJSONB(string(AppendToJSONB(nil, v[0]))) },
		},
		{
			Name: "jsonb_build_array", arguments: "value, ...", parameters: "a*", Result: JSONB,
			about: "an array of the values", example: `1, 'a', NULL`,
			eval: func(_ *Budget, v []Value) (Value, error) { return castToJSONB(ListOf(v)) },
		},
		{
			Name: "jsonb_build_object", arguments: "key, value, ...", parameters: "a*", Result: JSONB,
			about: "an object of the keys and values", example: `'a', 1`,
			eval: buildObject,
		},
		{
			Name: "jsonb_concat", arguments: "jsonb, other", parameters: "jj", Result: JSONB,
			about: "the merged objects, or the concatenated arrays", example: `'[1]', '[2]'`,
			eval: func(_ *Budget, v []Value) (Value, error) { return jsonbConcat(v[0].str, v[1].str) },
		},
		{
			Name: "jsonb_delete", arguments: "jsonb, key", parameters: "jd", Result: JSONB,
			about: "the value without a key, a list of keys or an index; equivalent to `-`", example: `'[1, 2]', 0`,
			eval: func(_ *Budget, v []Value) (Value, error) { return jsonbDelete(v[0].str, v[1]) },
		},
		{
			Name: "jsonb_delete_path", arguments: "jsonb, path", parameters: "jp", Result: JSONB,
			about: "the value without the item at a path; equivalent to `#-`", example: `'{"a": [1, 2]}', '{a,0}'`,
			eval: func(_ *Budget, v []Value) (Value, error) { return jsonbEdit{}.apply(v[0].str, *v[1].list) },
		},
		{
			Name: "jsonb_set", arguments: "jsonb, path, new [, create]", parameters: "jpjb?", Result: JSONB,
			about: "the value with `new` at a path; a missing last step is added unless `create` is false", example: `'{"a": [1, 2]}', '{a,0}', '5'`,
			eval: func(_ *Budget, v []Value) (Value, error) {
				return jsonbEdit{value: v[2].str, create: len(v) == 3 || v[3].Bool()}.apply(v[0].str, *v[1].list)
			},
		},
		{
			Name: "jsonb_insert", arguments: "jsonb, path, new [, after]", parameters: "jpjb?", Result: JSONB,
			about: "the value with `new` inserted before or after the item at a path", example: `'{"a": [1, 2]}', '{a,0}', '5'`,
			eval: func(_ *Budget, v []Value) (Value, error) {
				return jsonbEdit{value: v[2].str, create: true, insert: true, after: len(v) == 4 && v[3].Bool()}.apply(v[0].str, *v[1].list)
			},
		},
		{
			Name: "jsonb_strip_nulls", arguments: "jsonb", parameters: "j", Result: JSONB,
			about: "the value without the object members that are `null`", example: `'{"a": null}'`,
			eval: func(_ *Budget, v []Value) (Value, error) { return parseJSONB(stripNulls(v[0].str)) },
		},
	}
}
