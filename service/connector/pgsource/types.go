package pgsource

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// keptTypes are the types that a column also has in Kalam. Those of notInKeys cannot be in its primary key.
var (
	keptTypes = strings.Fields(`bool int2 int4 int8 float4 float8 numeric text varchar bpchar bytea date time timetz timestamp timestamptz interval
		uuid json jsonb inet cidr macaddr bit varbit int4range int8range numrange daterange tsrange tstzrange tsvector tsquery`)
	notInKeys = []string{"interval", "json", "jsonb"}
)

// sourceType is a type of the source.
type sourceType struct {
	Schema, Name, Kind     string
	Base, Element, Subtype uint32
	Modifier               int32 // of the base of a domain
	IsArray                bool  `json:"is_array"`
	Labels                 []struct{ OID, Text, Version string }
	LastNumber             int `json:"last_number"` // of all fields that it has had
	Fields                 []struct {
		Number int
		Type   uint32
	}
}

// The values of sourceType.Kind that matter here.
const (
	domainKind    = "d"
	enumKind      = "e"
	compositeKind = "c"
)

// firstUserOID is the first OID that initdb does not assign.
const firstUserOID = 16384

// baseOf returns the type and the modifier that the domains of a column have.
func (c *sourceCatalog) baseOf(oid uint32, modifier int32) (uint32, int32) {
	for t := c.Types[oid]; t.Kind == domainKind; t = c.Types[oid] {
		oid, modifier = t.Base, t.Modifier
	}
	return oid, modifier
}

// describeType sets the fields of a column that follow from its type.
func (c *sourceCatalog) describeType(col *column, a *attribute, inKey, keepsEnums bool) {
	oid, modifier := c.baseOf(a.Type, a.Modifier)
	t, asText := c.Types[oid], col.AsText || a.Dimensions > 1
	col.Local = localType(oid, modifier, t.IsArray, asText, inKey)
	col.comparable = oid < firstUserOID && t.Kind != compositeKind || t.Kind == enumKind && oid == a.Type
	if t.IsArray {
		oid = t.Element
	}
	element := c.Types[oid]
	col.typeName, col.Fields = element.Name, element.fieldNumbers()
	col.Inner = map[string]string{}
	c.collectInner(col.Inner, element)
	if t.IsArray && asText { // its elements are not checked
		c.collectInner(col.Inner, t)
	}
	if element.Kind != enumKind {
		return
	}
	col.Enum = &enum{Schema: element.Schema, Name: element.Name}
	col.Labels, col.LabelVersions = map[string]string{}, map[string]string{}
	for _, l := range element.Labels {
		col.Enum.Labels = append(col.Enum.Labels, l.Text)
		col.Labels[l.OID], col.LabelVersions[l.OID] = l.Text, l.Version
	}
	if _, err := datum.NewEnum("", "", col.Enum.Labels); err == nil && len(element.Labels) > 0 && keepsEnums && !asText && (!t.IsArray || !inKey) {
		col.Local = strings.Replace(col.Local, "text", enumPrefix+formatOID(oid), 1)
	}
}

// fieldNumbers returns a text that changes whenever a composite type gains or loses a field. The form is stored.
func (t *sourceType) fieldNumbers() string {
	numbers, last := make([]string, len(t.Fields)), 0
	for i, f := range t.Fields {
		numbers[i], last = strconv.Itoa(f.Number), f.Number
	}
	if t.LastNumber > last {
		numbers = append(numbers, strconv.Itoa(-t.LastNumber))
	}
	return strings.Join(numbers, " ")
}

// collectInner adds what determines the text of the types within t. See column.Inner.
func (c *sourceCatalog) collectInner(into map[string]string, t *sourceType) {
	parts := []uint32{t.Base, t.Element, t.Subtype}
	for _, f := range t.Fields {
		parts = append(parts, f.Type)
	}
	for _, oid := range parts {
		if oid < firstUserOID {
			continue
		}
		part := c.Types[oid]
		for _, l := range part.Labels {
			into[l.OID] = l.Version + " " + l.Text
		}
		if part.Kind == compositeKind {
			into[formatOID(oid)] = part.fieldNumbers()
		}
		c.collectInner(into, part)
	}
}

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

// familyOf returns the same text for the local types whose values stay as they are if the source converts a column without
// rewriting it. An integer that becomes an OID, for example, gets another value.
func familyOf(local string) string {
	for _, family := range []string{"text", "character varying", "timestamp", "bit"} {
		if strings.HasPrefix(local, family) {
			return strings.Replace(family, "character varying", "text", 1)
		}
	}
	name, _, _ := strings.Cut(local, "(")
	return name
}
