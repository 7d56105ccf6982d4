package catalog

import "strings"

// PostgreSQL's dialect lets a column have a name that Kalam uses for itself. Such a column is stored with
// this suffix, and has it on all other interfaces.
const escapeSuffix = "$"

// IsSystemName reports whether a name is that of a column or a member of a row that Kalam provides.
func IsSystemName(name string) bool {
	if !strings.HasPrefix(name, "_") {
		return false
	}
	switch strings.ToLower(name) {
	case UserColumn, KeyColumn, "_partition", "_offset", "_timestamp", "_op", "_previous", "_version", "_job", "_due", "_attempts":
		return true
	}
	return false
}

// EscapedName returns the stored name of a column that is defined in PostgreSQL's dialect.
func EscapedName(name string) string {
	if IsSystemName(name) {
		return name + escapeSuffix
	}
	return name
}

// UnescapedName is the inverse of EscapedName.
func UnescapedName(stored string) string {
	if name := strings.TrimSuffix(stored, escapeSuffix); IsSystemName(name) {
		return name
	}
	return stored
}
