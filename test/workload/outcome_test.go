package workload

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgtype"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

// outcome describes the types and the unordered rows of a result. Of an error, it has only the class,
// because one statement can violate several constraints.
func outcome(r pgtest.Result, err error) string {
	if err != nil {
		return fmt.Sprintf("an error of class %.2s", pgtest.SQLState(err))
	}
	return fmt.Sprint(r.Affected, " rows of ", r.Types, " ", rowsOf(r))
}

// rowsOf counts the equal rows of a result.
func rowsOf(r pgtest.Result) map[string]int {
	rows := map[string]int{}
	for _, row := range r.Rows {
		rows[describeRow(r.Types, row)]++
	}
	return rows
}

// describeRow omits the trailing zeros of a numeric, in which the dialect is documented to differ.
func describeRow(types []uint32, row []*string) string {
	cells := make([]string, len(row))
	for i, cell := range row {
		switch {
		case cell == nil:
			cells[i] = "NULL"
		case types[i] == pgtype.NumericOID && strings.Contains(*cell, "."):
			cells[i] = strconv.Quote(strings.TrimSuffix(strings.TrimRight(*cell, "0"), "."))
		default:
			cells[i] = strconv.Quote(*cell)
		}
	}
	return "(" + strings.Join(cells, " ") + ")"
}
