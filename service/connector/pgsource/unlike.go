package pgsource

import (
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// locale is that of the source's database.
type locale struct{ Collate, Ctype, Provider, Name string }

// codePointOrder matches the locales and collations that order text as Kalam does.
var codePointOrder = regexp.MustCompile(`(?i)^(C|POSIX|C\.UTF-?8|ucs_basic|pg_c_utf8|pg_unicode_fast)$`)

func (l locale) ordersAlike() bool {
	return l.Provider == "b" || l.Provider != "i" && codePointOrder.MatchString(l.Collate)
}

// mapsCaseAlike reports whether the locale has Unicode's simple case mapping and classes of characters.
func (l locale) mapsCaseAlike() bool {
	if l.Provider == "b" || l.Provider == "i" {
		return l.Provider == "b" && strings.HasPrefix(l.Name, "C.")
	}
	language, _, _ := strings.Cut(l.Ctype, "_")
	return !slices.Contains([]string{"C", "POSIX", "tr", "az"}, language)
}

// The functions on text whose results depend on the locale.
var (
	orderingFunction = regexp.MustCompile(`^(least|(text_|bpchar_?|array_)(lt|le|gt|ge|larger|smaller)|bt.*cmp)$`)
	caseFunction     = regexp.MustCompile(`^(lower|upper|initcap|casefold)$|iclike|icnlike|regex|tsvector|tsquery`)
)

// inexactFunction matches the calls whose results have as many digits as the implementation chooses.
var inexactFunction = regexp.MustCompile(`\b(sqrt|ln|log|log10|exp|pow|power)\(| \^ `)

// printsValues matches an expression, followed by its type, that may depend on the text of a number.
var printsValues = regexp.MustCompile(`\b(text|character|jsonb?|scale)\b`)

// hasTextType reports whether the type of a column is itself text.
func (c *column) hasTextType() bool {
	return c.Type == uint32(pgvalue.Text) || c.typeName == "text"
}

// whyUnlike returns why a column of a description from the catalog compares differently with a type in Kalam, or "".
func (c *column) whyUnlike(own datum.Type) string {
	switch collation := c.attribute.Collation; {
	case c.AsText:
	case c.Enum != nil && own.BaseEnum() == nil:
		return "it is text, and not the enum " + c.Enum.Name
	case strings.HasPrefix(c.Local, "text") && !slices.Contains([]string{"text", "name", "char", "xml", "json", "jsonb"}, c.typeName) && c.Enum == nil && !c.hasTextType():
		return "it is text, and not " + c.typeName
	case collation != "" && !codePointOrder.MatchString(collation):
		return "it lacks the collation " + collation
	}
	return ""
}

// whyUnlikeValues returns why Kalam may compute other values for a generated column of t, or "".
func (t *table) whyUnlikeValues(c *column, typeOf func(*column) datum.Type) string {
	switch {
	case c.Collated:
		return "it depends on a collation"
	case !t.locale.ordersAlike() && slices.ContainsFunc(c.attribute.TextFunctions, orderingFunction.MatchString),
		!t.locale.mapsCaseAlike() && slices.ContainsFunc(c.attribute.TextFunctions, caseFunction.MatchString):
		return "it depends on the locale of the source"
	case c.Local == "numeric" && inexactFunction.MatchString(c.Default):
		return "its digits are not specified"
	}
	for _, number := range c.attribute.Inputs {
		switch input := t.columnNumbered(number); {
		case input == nil:
		case input.AsText && !input.hasTextType(), input.whyUnlike(typeOf(input)) != "":
			return "its input " + input.Name + " has another type in Kalam"
		case strings.HasPrefix(input.Local, "numeric") && !strings.Contains(input.Local, "(") && printsValues.MatchString(c.Default+" "+c.Local):
			return "Kalam does not keep the trailing zeros of its input " + input.Name
		}
	}
	return ""
}

// warnOfDifferences warns of the columns of t that old, which may be nil, has not had in that form.
func (d *definer) warnOfDifferences(old, t *table) {
	for i := range t.Columns {
		c, was := &t.Columns[i], old.columnNumbered(t.Columns[i].Number)
		if c.attribute == nil || was != nil && was.Version == c.Version && was.Local == c.Local || !d.has(t, c.Name) {
			continue
		}
		if name := localName(c.Name); name != c.Name {
			d.warnf("column %s of %s is named %s, because Kalam does not allow its name", c.Name, t, name)
		}
		if why := c.whyUnlike(d.typeOf(t, c)); why != "" {
			d.warnf("column %s of %s compares and sorts differently in Kalam: %s", c.Name, t, why)
		}
	}
}
