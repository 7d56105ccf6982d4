package duckerror

import (
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/duck"
)

// codeOf returns Kalam's error code for a DuckDB error.
func codeOf(e *duck.Error) problem.Code {
	switch e.Subtype {
	case "SYNTAX_ERROR":
		return problem.SyntaxError
	}
	switch e.Type {
	case "Parser", "Syntax":
		return problem.SyntaxError
	case "Catalog":
		if strings.Contains(e.Entry, "Function") {
			return problem.UnknownFunction
		}
		if strings.Contains(e.Entry, "Type") {
			return problem.UnknownType
		}
		return problem.UnknownTable
	case "Binder":
		return binderCode(e.Message)
	case "Conversion":
		if strings.Contains(e.Message, "out of range") || strings.HasPrefix(e.Message, "Failed to cast decimal value") {
			return problem.OutOfRange
		}
		return problem.InvalidValue
	case "Out of Range":
		return problem.OutOfRange
	case "Divide by Zero":
		return problem.DivisionByZero
	case "Mismatch Type", "Invalid type":
		return problem.TypeMismatch
	case "Not implemented":
		return problem.Unsupported
	case "Out of Memory":
		return problem.OutOfMemory
	case "Permission":
		return problem.Forbidden
	case "Interrupt":
		return problem.Cancelled
	case "Invalid", "Invalid Input", "Parameter Not Resolved", "Parameter Not Allowed", "Expression", "Decimal", "Sequence":
		return problem.InvalidValue
	}
	return problem.Internal
}

func binderCode(message string) problem.Code {
	switch {
	case strings.HasPrefix(message, "Max expression depth"):
		return problem.Unsupported
	case strings.Contains(message, "Could not choose a best candidate"), strings.Contains(message, "explicit type cast"),
		strings.Contains(message, "Cannot mix values"), strings.Contains(message, "Cannot combine types"):
		return problem.TypeMismatch
	case strings.Contains(message, "not supported"), strings.Contains(message, "Unsupported"):
		return problem.Unsupported
	}
	return problem.SyntaxError
}

// advice joins the lines of DuckDB's advice into one, and shortens long lists of candidates.
func advice(text string) string {
	const most = 4
	var lines []string
	for l := range strings.SplitSeq(text, "\n") {
		if l = strings.TrimSpace(l); l != "" {
			lines = append(lines, l)
		}
	}
	if len(lines) > most {
		lines = append(lines[:most], "...")
	}
	return strings.Join(lines, " ")
}

// nameIn returns the n-th quoted name of a message.
func nameIn(message string, n int) string {
	parts := strings.Split(message, `"`)
	if len(parts) < 2*n {
		return ""
	}
	return parts[2*n-1]
}
