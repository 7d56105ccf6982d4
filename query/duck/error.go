package duck

import (
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
)

// Error is an error that DuckDB has returned for a statement.
type Error struct {
	Type       string // "Parser", "Binder", "Catalog", "Conversion", "Out of Range", ...
	Subtype    string // "COLUMN_NOT_FOUND", "MISSING_ENTRY", "NO_MATCHING_FUNCTION", ...
	Message    string
	Name       string // name of what was not found
	Entry      string // kind of what was not found: "Table", "Scalar Function", ...
	Candidates string
	Position   int   // 0-based byte in the statement's text, -1 if unknown
	Quota      Quota // limits of the query, zero if it had none of its own
}

func (e *Error) Error() string { return "duckdb: " + e.Type + ": " + e.Message }

var damageMessage = regexp.MustCompile(`(?i)^(TProtocolException|don't know what type|No magic bytes|Failed to read file|Out of buffer|` +
	`Footer length error|Parquet file is likely corrupt|(ZSTD|Snappy) decompression)`)

// IsDamage reports whether DuckDB could not decode a data file.
func (e *Error) IsDamage() bool { return damageMessage.MatchString(e.Message) }

// parseError parses the text of an error that DuckDB returns with the setting errors_as_json: a
// JSON object, which for some errors follows "Kind Error: ".
func parseError(text string) *Error {
	e := &Error{Position: -1}
	raw := text
	if at := strings.Index(text, "{"); at >= 0 {
		raw = text[at:]
	}
	var body map[string]string
	if json.Unmarshal([]byte(raw), &body) != nil {
		kind, rest, ok := strings.Cut(text, " Error: ")
		if !ok {
			kind, rest = "Unknown", text
		}
		e.Type, e.Message = kind, rest
		return e
	}
	e.Type, e.Subtype, e.Message = body["exception_type"], body["error_subtype"], body["exception_message"]
	e.Name, e.Entry, e.Candidates = body["name"], body["type"], body["candidates"]
	if at, err := strconv.Atoi(body["position"]); err == nil {
		e.Position = at
	}
	return e
}
