package pgvalue

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonpath"
	"kalamlog.dev/kalam/internal/sql/textsearch"
)

func init() { datum.Normalize = normalize }

// textForm implements a type whose values are held as canonical text.
type textForm struct {
	canonical func(string) (string, error)
	send      func(dst []byte, text string) ([]byte, error)
	receive   func([]byte) (string, error)
}

var textForms = map[uint32]textForm{
	TSVector:  searchForm(textsearch.ParseVector, textsearch.VectorOfWire),
	TSQuery:   searchForm(textsearch.ParseQuery, textsearch.QueryOfWire),
	RegConfig: searchForm(textsearch.ConfigNamed, textsearch.ConfigOfWire),

	MACAddr: {canonicalMAC, sendMAC, receiveMAC},
	Bit:     {canonicalBits, sendBits, receiveBits},
	VarBit:  {canonicalBits, sendBits, receiveBits},

	JSONPath: sentAsText("\x01", canonicalPath),
	Citext:   sentAsText("", func(text string) (string, error) { return text, nil }),
}

// sentAsText returns the form of a type whose binary format is its text after a version.
func sentAsText(version string, canonical func(string) (string, error)) textForm {
	send := func(dst []byte, text string) ([]byte, error) { return append(append(dst, version...), text...), nil }
	return textForm{canonical, send, func(src []byte) (string, error) {
		text, ok := strings.CutPrefix(string(src), version)
		if !ok || !utf8.ValidString(text) || strings.Contains(text, "\x00") {
			return "", errBinary
		}
		return canonical(text)
	}}
}

func canonicalPath(text string) (string, error) {
	path, err := jsonpath.Parse(text)
	if err != nil {
		return "", err
	}
	return path.String(), nil
}

// IsAliased reports whether a column stores t, or its elements, as canonical text with a datum.Alias.
func (t Type) IsAliased() bool {
	element, _ := base(t)
	return element.IsComposite() && !element.IsAnonymous() || t.IsKeyed() || textForms[element.OID].canonical != nil
}

// IsIdentifier reports whether t, or its elements, have a type of PostgreSQL's catalog that a column can
// have. The column stores a text or a number with a datum.Alias.
func (t Type) IsIdentifier() bool {
	element, _ := base(t)
	return t.OID != OIDVector && slices.Contains([]uint32{Name, OID, XID, XID8}, element.OID)
}

// Stored is the inverse of Of. It omits the domain, whose definition has its stored type.
func (t Type) Stored() datum.Type {
	switch {
	case t.IsArray():
		return datum.ListType(t.Element().Stored())
	case t.IsComposite():
		a := &datum.Alias{Namespace: t.Name.Namespace, Name: t.Name.Name}
		for _, f := range t.Fields {
			a.Fields = append(a.Fields, datum.AliasField{Name: f.Name, Type: f.Type.Stored()})
		}
		return datum.Type{Kind: datum.Text, Alias: a}
	case t.IsKeyed():
		t.Held.Kind = datum.Text
	}
	if Of(t.Held).OID != t.OID {
		t.Held.Alias = &datum.Alias{Name: t.Definition().Name}
	}
	return t.Held
}

func ofAlias(held datum.Type) Type {
	switch a := held.Alias; {
	case a.Domain:
		t := Of(held.WithoutDomain())
		t.Domain = &TypeName{a.Namespace, a.Name}
		return t
	case len(a.Fields) > 0:
		fields := make([]Column, len(a.Fields))
		for i, f := range a.Fields {
			fields[i] = Column{Name: f.Name, Type: Of(f.Type)}
		}
		return Composite(a.Namespace, a.Name, fields)
	default:
		if len(a.Modifiers) == 0 {
			held.Alias = nil
		}
		return Type{OID: cmp.Or(byName[a.Name], Text), Held: held}
	}
}

// declared returns a modifier of an aliased type, or 0.
func (t Type) declared(i int) int {
	if a := t.Held.Alias; a != nil && i < len(a.Modifiers) {
		return a.Modifiers[i]
	}
	return 0
}

// MissingZeros returns how many of its declared decimal places a wide numeric does not hold.
func (t Type) MissingZeros() int { return max(0, t.declared(1)-int(t.Held.Scale)) }

func normalize(text string, stored datum.Type) (datum.Value, error) {
	t := Of(stored)
	if t.OID == TimeTZ && t.Modifier() >= 0 {
		key, err := Style{Zone: time.UTC}.parseTimeTZ(text)
		if err != nil {
			return key, err
		}
		return t.heldKey(RoundTimeTZ(key, t.declared(0)), nil)
	}
	v, err := ParseText(text, t, time.UTC)
	switch n, limit := len(v.RawString()), t.declared(0); {
	case err != nil || limit == 0:
	case t.OID == Bit && n != limit:
		err = invalid("22026", "bit string length %d does not match type bit(%d)", n, limit)
	case t.OID == VarBit && n > limit:
		err = outOfRange("22001", "bit string too long for type bit varying(%d)", limit)
	}
	return v, err
}
