package catalogstore

import (
	"encoding/json"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// The positions of the columns of system.definitions.
const (
	copyTableColumn = iota
	copyOffsetColumn
	copyDefinitionColumn
)

// applyCopy stores the definition copy in row, or drops the table if the copy has no definition. It
// returns the table's ID.
func applyCopy(b catalog.Builder, row []byte) (log.TableID, error) {
	if row == nil {
		return 0, problem.New(problem.Forbidden, "a copy of a definition cannot be removed")
	}
	r, err := b.Catalog().TableByID(catalog.SystemDefinitions).DecodeRow(row)
	if err != nil {
		return 0, err
	}
	id := log.TableID(r.Column(copyTableColumn).Int())
	definition := r.Column(copyDefinitionColumn)
	if definition.IsNull() {
		b.RemoveCopy(id)
		return id, nil
	}
	t := new(catalog.Table)
	if err := json.Unmarshal([]byte(definition.Str()), t); err != nil || t.ID != id || len(t.Versions) == 0 {
		return 0, problem.New(problem.InvalidDefinition, "a copy of a definition that does not decode").Because(err)
	}
	b.PutCopy(t, log.Offset(r.Column(copyOffsetColumn).Int()))
	return id, nil
}

// CopyMutation returns the Upsert of a row of system.definitions, which is skipped if the stored
// row is newer. A nil definition marks the table as dropped.
func CopyMutation(c *catalog.Catalog, id log.TableID, defined log.Offset, definition *catalog.Table) (mutation.Mutation, error) {
	text := datum.Value{}
	if definition != nil {
		raw, err := json.Marshal(definition)
		if err != nil {
			return mutation.Mutation{}, fmt.Errorf("encode definition of %s: %w", definition.QualifiedName(), err)
		}
		text = datum.JSONOf(string(raw))
	}
	at := datum.IntOf(datum.BigInt, int64(defined))
	m, err := c.TableByID(catalog.SystemDefinitions).RowMutation(mutation.Upsert, []datum.Value{datum.IntOf(datum.BigInt, int64(id)), at, text})
	m.Where, m.Miss = expr.Binary{Op: "<", L: expr.Column{Name: "defined"}, R: expr.Literal{Value: at}}, mutation.Skip
	return m, err
}
