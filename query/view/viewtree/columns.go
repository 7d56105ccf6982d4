package viewtree

import (
	"fmt"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// columns maps the names in a plan to the expressions over source columns that they stand for.
type columns map[string]string

// maxMeaning limits such an expression, which could otherwise double with each operator.
const maxMeaning = 300

// define records the meaning of a column, and returns it. A column without a name does not exist.
func (c columns) define(name, meaning string) string {
	if len(meaning) > maxMeaning {
		meaning = strings.ToValidUTF8(meaning[:maxMeaning], "") + "..."
	}
	if name != "" {
		c[name] = meaning
	}
	return meaning
}

// expression returns an encoded expression as SQL, or "" for nil.
func (c columns) expression(encoded []byte) string {
	if encoded == nil {
		return ""
	}
	n, _ := expr.Decode(encoded) // Compile has decoded it before
	var pairs []string
	n = expr.Rewrite(n, func(n expr.Node) expr.Node {
		column, ok := n.(expr.Column)
		if !ok {
			return n
		}
		placeholder := fmt.Sprint("\x00", len(pairs))
		pairs = append(pairs, sqlquote.Ident(placeholder), c[column.Name])
		return expr.Column{Name: placeholder}
	})
	return strings.NewReplacer(pairs...).Replace(expr.SQL(n))
}

// listOf joins the descriptions of items with commas.
func listOf[T any](items []T, describe func(T) string) string {
	all := make([]string, len(items))
	for i, item := range items {
		all[i] = describe(item)
	}
	return strings.Join(all, ", ")
}

// labeled returns a text after its label, unless it is empty.
func labeled(label, text string) string {
	if text == "" {
		return ""
	}
	return label + " " + text
}

func (c columns) list(names []string) string {
	return listOf(names, func(name string) string { return c[name] })
}

func (c columns) order(order []flowplan.Order) string {
	return listOf(order, func(by flowplan.Order) string {
		text := c[by.Column]
		if by.Desc {
			text += " DESC"
		}
		if by.NullsFirst {
			text += " NULLS FIRST"
		}
		return text
	})
}

func duration(micros int64) string {
	if most := int64(100 * 365 * 24 * time.Hour / time.Microsecond); micros > most { // time.Duration could overflow
		return fmt.Sprintf("%dh", micros/time.Hour.Microseconds())
	}
	return (time.Duration(micros) * time.Microsecond).String()
}

// instant describes the time of a bound.
func (c columns) instant(b flowplan.Bound) string {
	switch {
	case b.Offset > 0:
		return c[b.Column] + " + " + duration(b.Offset)
	case b.Offset < 0:
		return c[b.Column] + " - " + duration(-b.Offset)
	}
	return c[b.Column]
}
