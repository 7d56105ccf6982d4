// Package hosted is the interface through which queries read PostgreSQL's catalog. Its relations and
// functions depend on the session of the reader, even within a view.
package hosted

import (
	"fmt"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// Namespace has the relations in Kalam's dialect.
const Namespace = "_postgres"

// Function takes a declaration and a list of texts, and returns the text that Source.Call computes.
const Function = "pg_catalog_call"

// Relation describes a relation. It is immutable.
type Relation struct {
	Name   string
	Fields []datum.Field
	// Rows estimates the number of all rows, and RowsPerValue that with one value of each column.
	Rows         float64
	RowsPerValue []float64
}

// Projection is some columns of a relation. It is immutable.
type Projection struct {
	*Relation
	Places []int  // positions in Fields
	ID     string // the same for equal projections
}

// Project returns the projection to the columns at some positions.
func (r *Relation) Project(places []int) *Projection {
	return &Projection{r, places, fmt.Sprint(r.Name, places)}
}

// Source supplies the rows and function results of one read. It is not safe for concurrent use. The
// caller must not modify the rows.
type Source interface {
	// Rows returns all rows of a projection.
	Rows(p *Projection) ([][]datum.Value, error)
	// Lookup returns the rows that have a value in a column of the projection, for which CanLookUp
	// must hold.
	Lookup(p *Projection, column int, value datum.Value) ([][]datum.Value, error)
	// Call evaluates Function.
	Call(declaration string, args []datum.Value) (datum.Value, error)
}

// CanLookUp reports whether Source.Lookup supports the values of a kind.
func CanLookUp(k datum.Kind) bool { return k == datum.Text || k.IsInteger() }
