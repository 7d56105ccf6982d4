package builtin

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonb"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/internal/sql/meter"
)

func jsonbReaders() []JSONBFunction {
	return []JSONBFunction{
		{
			Name: "jsonb_get", arguments: "jsonb, key", parameters: "jk", Result: datum.JSONB,
			about: "the member or element; equivalent to `->`", example: `'{"a": [1, 2]}', 'a'`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				raw, err := jsonb.Get(v[0].RawString(), v[1])
				return jsonb.Of(raw), err
			},
		},
		{
			Name: "jsonb_get_text", arguments: "jsonb, key", parameters: "jk", Result: datum.Text,
			about: "the member or element as text; equivalent to `->>`", example: `'{"a": [1, 2]}', 'a'`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				raw, err := jsonb.Get(v[0].RawString(), v[1])
				return jsonb.Text(raw), err
			},
		},
		{
			Name: "jsonb_get_path", arguments: "jsonb, path", parameters: "jp", Result: datum.JSONB,
			about: "the value at a path; equivalent to `#>`", example: `'{"a": [1, 2]}', '{a,0}'`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				return jsonb.Of(jsonb.GetPath(v[0].RawString(), *v[1].RawList())), nil
			},
		},
		{
			Name: "jsonb_get_path_text", arguments: "jsonb, path", parameters: "jp", Result: datum.Text,
			about: "the value at a path as text; equivalent to `#>>`", example: `'{"a": [1, 2]}', '{a,0}'`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				return jsonb.Text(jsonb.GetPath(v[0].RawString(), *v[1].RawList())), nil
			},
		},
		{
			Name: "jsonb_extract_path", arguments: "jsonb, step, ...", parameters: "jtt*", Result: datum.JSONB,
			about: "the value at a path", example: `'{"a": [1, 2]}', 'a', '1'`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				return jsonb.Of(jsonb.GetPath(v[0].RawString(), v[1:])), nil
			},
		},
		{
			Name: "jsonb_extract_path_text", arguments: "jsonb, step, ...", parameters: "jtt*", Result: datum.Text,
			about: "the value at a path as text", example: `'{"a": [1, 2]}', 'a', '1'`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				return jsonb.Text(jsonb.GetPath(v[0].RawString(), v[1:])), nil
			},
		},
	}
}

func jsonbInspectors() []JSONBFunction {
	return []JSONBFunction{
		{
			Name: "jsonb_typeof", arguments: "jsonb", parameters: "j", Result: datum.Text,
			about: "the type: object, array, string, number, boolean or null", example: `'{"a": [1, 2]}'`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				return datum.TextOf(jsonscan.TypeName(v[0].RawString())), nil
			},
		},
		{
			Name: "jsonb_array_length", arguments: "jsonb", parameters: "j", Result: datum.Integer,
			about: "the number of elements of an array", example: `'[1, 2]'`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				if v[0].RawString()[0] != '[' {
					return datum.Value{}, jsonb.Errorf("cannot get array length of a non-array")
				}
				return datum.IntOf(datum.Integer, int64(len(jsonscan.MembersOf(v[0].RawString())))), nil
			},
		},
		{
			Name: "jsonb_pretty", arguments: "jsonb", parameters: "j", Result: datum.Text,
			about: "the value as indented text", example: `'1'`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				return datum.TextOf(string(jsonb.AppendPretty(nil, v[0].RawString(), "\n"))), nil
			},
		},
		{
			Name: "jsonb_contains", arguments: "jsonb, part", parameters: "jj", Result: datum.Bool,
			about: "whether the value contains `part`; equivalent to `@>`", example: `'[1, 2]', '[2]'`,
			eval: func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
				return jsonb.Contains(b, v[0].RawString(), v[1].RawString())
			},
		},
		{
			Name: "jsonb_contained", arguments: "part, jsonb", parameters: "jj", Result: datum.Bool,
			about: "whether `part` is contained in the value; equivalent to `<@`", example: `'[2]', '[1, 2]'`,
			eval: func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
				return jsonb.Contains(b, v[1].RawString(), v[0].RawString())
			},
		},
		{
			Name: "jsonb_exists", arguments: "jsonb, key", parameters: "jt", Result: datum.Bool,
			about: "whether the key or string exists at the top level; equivalent to `?`", example: `'{"a": [1, 2]}', 'a'`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				return jsonb.HasKeys(v[0].RawString(), v[1:], false), nil
			},
		},
		{
			Name: "jsonb_exists_any", arguments: "jsonb, keys", parameters: "jp", Result: datum.Bool,
			about: "whether any of the keys exists", example: `'{"a": [1, 2]}', '{a,b}'`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				return jsonb.HasKeys(v[0].RawString(), *v[1].RawList(), false), nil
			},
		},
		{
			Name: "jsonb_exists_all", arguments: "jsonb, keys", parameters: "jp", Result: datum.Bool,
			about: "whether all of the keys exist", example: `'{"a": [1, 2]}', '{a,b}'`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				return jsonb.HasKeys(v[0].RawString(), *v[1].RawList(), true), nil
			},
		},
	}
}

func jsonbBuilders() []JSONBFunction {
	return []JSONBFunction{
		{
			Name: "to_jsonb", arguments: "value", parameters: "a", Result: datum.JSONB,
			about: "the value as JSONB", example: `'a'::TEXT`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				return datum.ParseJSONB(string(datum.AppendToJSONB(nil, v[0])))
			},
		},
		{
			Name: "jsonb_build_array", arguments: "value, ...", parameters: "a*", Result: datum.JSONB,
			about: "an array of the values", example: `1, 'a', NULL`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) { return datum.CastToJSONB(datum.ListOf(v)) },
		},
		{
			Name: "jsonb_build_object", arguments: "key, value, ...", parameters: "a*", Result: datum.JSONB,
			about: "an object of the keys and values", example: `'a', 1`,
			eval: jsonb.BuildObject,
		},
		{
			Name: "jsonb_concat", arguments: "jsonb, other", parameters: "jj", Result: datum.JSONB,
			about: "the merged objects, or the concatenated arrays", example: `'[1]', '[2]'`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				return jsonb.Concat(v[0].RawString(), v[1].RawString())
			},
		},
		{
			Name: "jsonb_delete", arguments: "jsonb, key", parameters: "jd", Result: datum.JSONB,
			about: "the value without a key, a list of keys or an index; equivalent to `-`", example: `'[1, 2]', 0`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				return jsonb.Delete(v[0].RawString(), v[1])
			},
		},
		{
			Name: "jsonb_delete_path", arguments: "jsonb, path", parameters: "jp", Result: datum.JSONB,
			about: "the value without the item at a path; equivalent to `#-`", example: `'{"a": [1, 2]}', '{a,0}'`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				return jsonb.Edit{}.Apply(v[0].RawString(), *v[1].RawList())
			},
		},
		{
			Name: "jsonb_set", arguments: "jsonb, path, new [, create]", parameters: "jpjb?", Result: datum.JSONB,
			about: "the value with `new` at a path; a missing last step is added unless `create` is false", example: `'{"a": [1, 2]}', '{a,0}', '5'`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				return jsonb.Edit{Value: v[2].RawString(), Create: len(v) == 3 || v[3].Bool()}.Apply(v[0].RawString(), *v[1].RawList())
			},
		},
		{
			Name: "jsonb_insert", arguments: "jsonb, path, new [, after]", parameters: "jpjb?", Result: datum.JSONB,
			about: "the value with `new` inserted before or after the item at a path", example: `'{"a": [1, 2]}', '{a,0}', '5'`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				return jsonb.Edit{Value: v[2].RawString(), Create: true, Insert: true, After: len(v) == 4 && v[3].Bool()}.Apply(v[0].RawString(), *v[1].RawList())
			},
		},
		{
			Name: "jsonb_strip_nulls", arguments: "jsonb", parameters: "j", Result: datum.JSONB,
			about: "the value without the object members that are `null`", example: `'{"a": null}'`,
			eval: func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				return datum.ParseJSONB(jsonb.StripNulls(v[0].RawString()))
			},
		},
	}
}
