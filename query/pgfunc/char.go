package pgfunc

import (
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/pgvalue"
)

// A char(n) is padded if it comes from a cast, but not if it comes from a column.

func hasPadding(t pgvalue.Type) bool { return t.OID == pgvalue.BPChar && t.Held.Width > 0 }

// Padded adds the spaces of a char(n) for a function that observes them.
func Padded(x Expr) Expr {
	if !hasPadding(x.Type) || strings.HasPrefix(x.SQL, "rpad(") {
		return x
	}
	width := strconv.Itoa(int(x.Type.Held.Width))
	if !strings.Contains(x.SQL, "(") { // the column of a view or policy may get longer
		width = "CAST(greatest(length(" + x.SQL + "), " + width + ") AS INTEGER)"
	}
	return Expr{SQL: "rpad(" + x.SQL + ", " + width + ", ' ')", Type: x.Type}
}

// withPadding pads the arguments of a function.
func withPadding(f emitter) emitter {
	return converting(func(_ *Env, x Expr) (Expr, error) { return Padded(x), nil }, f)
}

// Unpadded gives equal values of a char(n) the same text. It returns other types unchanged.
func Unpadded(x Expr) Expr {
	if !hasPadding(x.Type) || x.Trimmed {
		return x
	}
	return Expr{SQL: "rtrim(" + x.SQL + ", ' ')", Type: x.Type, Trimmed: true}
}
