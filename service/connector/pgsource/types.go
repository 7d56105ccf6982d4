package pgsource

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// keptTypes are the types that a column also has in Kalam. Those of notInKeys cannot be in its primary key.
var (
	keptTypes = strings.Fields(`bool int2 int4 int8 float4 float8 numeric text varchar bpchar bytea date time timetz timestamp timestamptz interval
		uuid json jsonb inet cidr macaddr bit varbit int4range int8range numrange daterange tsrange tstzrange tsvector tsquery`)
	notInKeys = []string{"interval", "json", "jsonb"}
)

// localType returns the type of a column in Kalam, in PostgreSQL's dialect. oid is not that of a domain.
// Any type that Kalam lacks is kept as the text that the source prints.
func localType(oid uint32, modifier int32, isArray, asText, inKey bool) string {
	t := pgvalue.Builtin(oid)
	if t.OID != 0 && isArray {
		t = t.Element()
	}
	name, brackets := "", ""
	if t.OID != 0 {
		name = t.Definition().Name
	}
	if isArray {
		brackets = "[]"
	}
	switch {
	case asText, inKey && (isArray || slices.Contains(notInKeys, name)), name == "" && isArray && hasOwnDelimiter(oid):
		return "text"
	case name == "oid":
		return "bigint" + brackets
	case !slices.Contains(keptTypes, name):
		return "text" + brackets
	case name == "interval", name == "numeric" && !isOrdinaryNumeric(modifier):
		modifier = -1
	}
	return t.Spell(modifier) + brackets
}

// hasOwnDelimiter reports whether a type is box[], the only built-in array whose elements are not
// separated by commas.
func hasOwnDelimiter(oid uint32) bool { return oid == 1020 }

// isOrdinaryNumeric reports whether the scale of a numeric type is neither negative, nor above its
// precision or Kalam's.
func isOrdinaryNumeric(modifier int32) bool {
	const header, maxScale = 4, 38
	precision, scale := (modifier-header)>>16, (modifier-header)&0xffff
	return modifier >= header && scale <= min(precision, maxScale)
}

// widensInteger reports whether both local types are integers, and the second is the larger.
func widensInteger(from, to string) bool {
	sizes := []string{"smallint", "integer", "bigint"}
	i := slices.Index(sizes, from)
	return i >= 0 && i < slices.Index(sizes, to)
}

// isNumber reports whether a local type is a number.
func isNumber(local string) bool {
	name, _, _ := strings.Cut(local, "(")
	return !strings.HasSuffix(local, "[]") && slices.Contains([]string{"smallint", "integer", "bigint", "numeric", "real", "double precision"}, name)
}
