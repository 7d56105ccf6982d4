package tabular

import "strconv"

// Reader gives the rows of a file or of a request, one after the other.
type Reader interface {
	// Next returns the next row as a JSON object, valid until the call after it, and io.EOF after
	// the last. Other errors are problems that name the row, or those of the source.
	Next() ([]byte, error)
	// Rejected returns the text of the row that Next has just failed at, and moves behind it. ok is
	// false if nobody can tell where the next row begins.
	Rejected() (text []byte, ok bool)
	// Rows is the number of rows so far, the one that Next has returned or failed at included.
	Rows() int64
}

// RowPrefix begins a message about one row, counted from 1.
func RowPrefix(row int64) string { return "row " + strconv.FormatInt(row, 10) + ": " }
