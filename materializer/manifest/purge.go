package manifest

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// PurgeRequest asks for a job that erases versions of the rows of a table.
type PurgeRequest struct {
	Table *catalog.Table
	Match func(datum.Row) (bool, error)
	// Converted has the positions of the converted columns that Match reads.
	Converted []int
	// PastOnly selects the matching versions that were replaced or deleted, and the earlier versions of
	// their rows. Otherwise all versions of a row are selected if one of them matches.
	PastOnly bool
	// Commit writes the rows of the job in one batch. The first is that of system.purges. If Commit is
	// nil, the request is a preview, which changes nothing.
	Commit func([]mutation.Mutation) error
	// NothingToErase, if set, is called before Commit if the table and its predecessors can keep their history.
	NothingToErase func()
}

// PurgeReport describes what a purge has selected.
type PurgeReport struct {
	Job           string // empty in a preview
	Rows, Changes int64
	Warnings      []string

	// Only a preview has the following fields.

	Deleted       int64    // current rows that the job would delete
	Unmatched     int64    // those among them whose current version does not match
	UnmatchedKeys []string // the first of their keys

	// The caller of the statement may lack the right to see these derived tables.
	Truncated []*catalog.Table // would lose all of their history
	Keyless   []*catalog.Table // are traced without the table's key
}

// IsPurging reports whether a table has an unfinished purge.
func IsPurging(v *materializer.View, id log.TableID) (bool, error) {
	const tableColumn = 1
	for r, err := range v.Scan(v.Catalog().TableByID(catalog.SystemPurges), 0, storage.Range{}) {
		if err != nil || r.Row.Column(tableColumn).Int() == int64(id) {
			return err == nil, err
		}
	}
	return false, nil
}
