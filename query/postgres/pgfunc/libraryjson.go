package pgfunc

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

func jsonSignatures() []Signature {
	var o overloadSet
	o.template("->", "text int4", "(json, T) json", "pg_json_get($*)")
	o.template("->>", "text int4", "(json, T) text", "pg_json_get_text($*)")
	o.template("#>", "", "(json, _text) json", "pg_json_get($*)")
	o.template("#>>", "", "(json, _text) text", "pg_json_get_text($*)")
	o.scalar("json_extract_path", "", "(json, text...) json", atPath("pg_json_get($*)"))
	o.scalar("json_extract_path_text", "", "(json, text...) text", atPath("pg_json_get_text($*)"))
	o.template("json_typeof", "", "(json) text", "pg_$n($1)")
	o.template("json_strip_nulls", "", "(json) json", "pg_$n($1)")
	for _, t := range []string{"json", "jsonb"} {
		json, text := pgvalue.Named(t), pgvalue.Builtin(pgvalue.Text)
		o.template(t+"_array_length", t, "(T) int4", "pg_json_array_length($1)")
		o.set(t+"_object_keys", t, "(T) text", spelled(objectKeys))
		o.set(t+"_array_elements", t, "(T) T", jsonMembers("pg_json_values", "array", json))
		o.set(t+"_array_elements_text", t, "(T) text", jsonMembers("pg_json_texts", "array", text))
		o.set(t+"_each", t, "(T) record", jsonMembers("pg_json_values", "object", json))
		o.set(t+"_each_text", t, "(T) record", jsonMembers("pg_json_texts", "object", text))
	}
	return o
}

const objectKeys = "CAST(pg_json_keys($1, 'object') AS TEXT[])"

// atPath collects the arguments after the first in an array.
func atPath(template string) emitter {
	return func(e *Env, c Call) (Result, error) {
		c.Args = []Expr{c.Args[0], {Node: e.fillTemplate("ARRAY[$*]", Call{Args: c.Args[1:]})}}
		return e.spell(template, c)
	}
}

func jsonMembers(function, container string, t pgvalue.Type) emitter {
	return func(e *Env, c Call) (Result, error) {
		values := setColumn("value", t, arrayOfTexts(sqltree.Call.With(function, c.Args[0].Node, sqltree.String.With(container)), t).Node)
		if container == "array" {
			return Result{Set: []SetColumn{values}}, nil
		}
		keys := setColumn("key", pgvalue.Builtin(pgvalue.Text), e.fillTemplate(objectKeys, c))
		return Result{Set: []SetColumn{keys, values}}, nil
	}
}

func jsonbSignatures() []Signature {
	var o overloadSet
	o.scalar("->", "text int4", "(jsonb, T) jsonb", jsonbMember("jsonb_get($*)", "CAST(pg_json_get($*) AS JSONB)"))
	o.scalar("->>", "text int4", "(jsonb, T) text", jsonbMember("jsonb_get_text($*)", "pg_json_get_text($*)"))
	o.template("#>", "", "(jsonb, _text) jsonb", "jsonb_get_path($*)")
	o.template("#>>", "", "(jsonb, _text) text", "jsonb_get_path_text($*)")
	o.template("jsonb_extract_path", "", "(jsonb, text...) jsonb", "$n($*)")
	o.template("jsonb_extract_path_text", "", "(jsonb, text...) text", "$n($*)")
	o.template("@> jsonb_contains", "", "(jsonb, jsonb) bool", "jsonb_contains($*)")
	o.template("<@", "", "(jsonb, jsonb) bool", "jsonb_contained($*)")
	o.template("? jsonb_exists", "", "(jsonb, text) bool", "jsonb_exists($*)")
	o.template("?| jsonb_exists_any", "", "(jsonb, _text) bool", "jsonb_exists_any($*)")
	o.template("?& jsonb_exists_all", "", "(jsonb, _text) bool", "jsonb_exists_all($*)")
	o.template("|| jsonb_concat", "", "(jsonb, jsonb) jsonb", "jsonb_concat($*)")
	o.template("-", "text int4 _text", "(jsonb, T) jsonb", "jsonb_delete($*)")
	o.template("#-", "", "(jsonb, _text) jsonb", "jsonb_delete_path($*)")
	o.template("jsonb_set jsonb_insert", "", "(jsonb, _text, jsonb, bool?) jsonb", "$n($*)")
	o.template("jsonb_typeof jsonb_pretty", "", "(jsonb) text", "$n($1)")
	o.template("jsonb_strip_nulls", "", "(jsonb) jsonb", "$n($1)")
	return append(o, jsonPathSignatures()...)
}

// jsonbMember uses Kalam's function unless that could read the key as a path.
func jsonbMember(native, general string) emitter {
	return func(e *Env, c Call) (Result, error) {
		if key := c.Args[1]; key.Type.OID == pgvalue.Int4 || key.Constant != nil && strings.IndexAny(*key.Constant, "$/") != 0 {
			return e.spell(native, c)
		}
		return e.spell(general, c)
	}
}

func jsonBuilders() []Signature {
	var o overloadSet
	both := func(name, parameters string, kind Kind, f emitter) {
		o.add(name, "", Signature{Declaration: parameters + " json", Kind: kind, Emit: f})
		o.add(strings.Replace(name, "json", "jsonb", 1), "", Signature{Declaration: parameters + " jsonb", Kind: kind, Emit: asJSONB(f)})
	}
	convert := converting((*Env).toJSON, spelled("$1"))
	both("to_json", "(any)", Scalar, convert)
	both("json_build_array", "(any?...)", Scalar, converting((*Env).jsonItem, spelled("pg_json_build_array($*)")))
	both("json_build_object", "(any?...)", Scalar, converting((*Env).jsonItem, spelled("pg_json_build_object($*)")))
	both("json_agg", "(any)", Aggregate, jsonAggregate)
	both("json_object_agg", "(any, any)", Aggregate, converting((*Env).toJSON, spelled("pg_json_object_agg(list$(ARRAY[$*]$))")))
	o.scalar("row_to_json", "", "(record) json", convert)
	o.scalar("array_to_json", "", "(anyarray) json", convert)
	return o
}

func asJSONB(f emitter) emitter {
	return func(e *Env, c Call) (Result, error) {
		r, err := f(e, c)
		return Result{Expr: castAs(r.Node, pgvalue.Builtin(pgvalue.JSONB))}, err
	}
}

// jsonItem converts x to JSON unless the builders can do so from its value alone.
func (e *Env) jsonItem(x Expr) (Expr, error) {
	if isIntegerType(x.Type) || categoryOf(x.Type) == 'S' || oneOf(x.Type, pgvalue.Bool, pgvalue.JSON, pgvalue.JSONB) {
		return Padded(x), nil
	}
	return e.toJSON(x)
}

func (e *Env) toJSON(x Expr) (Expr, error) { return e.separatedJSON(x, ",") }

func (e *Env) separatedJSON(x Expr, separator string) (_ Expr, err error) {
	if x, err = e.withShownTexts(x); err != nil {
		return x, err
	}
	name := "pg_to_json"
	if x.Type.Name != nil { // earlier releases must not apply it
		name, x.Type = "pg_row_json", pgvalue.Of(x.Type.Stored())
	}
	shape, shapeErr := pgeval.Shape(x.Type, e.Notation)
	r, err := e.zoneFor(x.Type).spell(name+"$Z($*)", Call{Args: []Expr{e.paddedElements(Padded(x)), textLiteral(shape), textLiteral(separator)}})
	return exprOf(pgvalue.JSON, r.Node), cmp.Or(shapeErr, err)
}

// hasHiddenText reports whether a record has a field whose text pg_to_json cannot derive from its value.
func hasHiddenText(t pgvalue.Type) bool {
	return t.Name == nil && slices.ContainsFunc(t.Fields, func(f pgvalue.Column) bool {
		return isRegType(baseOf(f.Type)) || f.Type.IsKeyed() && !isStoredKey(f.Type) || hasHiddenText(f.Type)
	})
}

// withShownTexts converts the reg types and keyed types in x to the texts that a client receives.
func (e *Env) withShownTexts(x Expr) (Expr, error) {
	switch t := x.Type; {
	case isRegType(baseOf(t)):
		return e.Coerce(x, withBase(t, pgvalue.Builtin(pgvalue.Text)), Explicit)
	case t.IsKeyed():
		return e.keyedOutput(x)
	case !hasHiddenText(t):
		return x, nil
	case t.IsArray():
		item, err := e.withShownTexts(Expr{Node: LambdaItem, Type: baseOf(t)})
		return mapElements(x, item), err
	}
	fields, err := e.Fields(x)
	if err != nil {
		return x, err
	}
	y, isBuilt := Expr{Type: pgvalue.Builtin(pgvalue.Record)}, x.Node.IsCall(parse.RecordFunction)
	items := make([]*sqltree.Node, len(fields))
	for i, f := range fields {
		if isBuilt {
			f.Node = x.Node.Args[i].Args[0]
		}
		if f, err = e.withShownTexts(f); err != nil {
			return x, err
		}
		items[i] = sqltree.Field.With("f"+strconv.Itoa(i+1), f.Node)
		y.Type.Fields = append(y.Type.Fields, pgvalue.Column{Name: x.Type.Fields[i].Name, Type: f.Type})
	}
	y.Node = sqltree.Call.With(parse.RecordFunction, items...)
	if !isBuilt {
		y.Node = sqltree.Fill("(CASE WHEN $1 IS NOT NULL THEN $2 END)", x.Node, y.Node)
	}
	return y, nil
}

func jsonAggregate(e *Env, c Call) (Result, error) {
	t, separator := c.Args[0].Type, ", "
	if t.IsArray() || t.Fields != nil {
		separator = ", \n "
	}
	if c.Distinct && len(c.Order) == 0 && t.Name == nil { // PostgreSQL sorts to remove duplicates
		c.Order = []Sort{{Expr: c.Args[0]}}
	}
	x, err := e.separatedJSON(Expr{Node: e.fillTemplate("list$($1$)", c), Type: t.Array()}, separator)
	return Result{Expr: x}, err
}
