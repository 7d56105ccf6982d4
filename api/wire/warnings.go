package wire

import (
	"net/url"
	"strings"
)

// WarningsHeader has the warnings of a response whose format has no place for them. They are
// percent-encoded and separated by commas. A streamed response also has it as a trailer.
const WarningsHeader = "Kalam-Warnings"

// maxWarningsBytes keeps the header within what proxies accept, and Go's client in a trailer.
const maxWarningsBytes = 2048

// FormatWarnings returns the value of WarningsHeader. It omits the warnings that do not fit.
func FormatWarnings(warnings []string) string {
	var all []string
	size := 0
	for _, w := range warnings {
		w = strings.ReplaceAll(url.PathEscape(w), "%20", " ")
		size += len(w) + 1
		if size > maxWarningsBytes {
			all = append(all, "further warnings were omitted")
			break
		}
		all = append(all, w)
	}
	return strings.Join(all, ",")
}

// ParseWarnings is the inverse of FormatWarnings. It leaves an invalid element encoded.
func ParseWarnings(value string) (warnings []string) {
	for _, w := range strings.FieldsFunc(value, func(r rune) bool { return r == ',' }) {
		if decoded, err := url.PathUnescape(w); err == nil {
			w = decoded
		}
		warnings = append(warnings, w)
	}
	return warnings
}
