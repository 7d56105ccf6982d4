package validate

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"kalamlog.dev/kalam/materializer/catalog"
)

// Name rejects an invalid name for the given kind of object, such as "table" or "schema".
func Name(kind, name string) error {
	if err := Identifier(kind, name); err != nil {
		return err
	}
	if isReserved(kind, name) {
		return invalid("%s name %q is reserved", kind, name).WithHint("Kalam uses this name for itself")
	}
	return nil
}

// Identifier is like Name, but allows reserved names. A dot in that of a constraint or an index needs
// feature.Routines.
func Identifier(kind, name string) error {
	switch {
	case name == "":
		return invalid("an empty %s name", kind)
	case len(name) > catalog.MaxNameBytes:
		return invalid("%s name %q is longer than %d bytes", kind, name, catalog.MaxNameBytes)
	case !utf8.ValidString(name):
		return invalid("%s name %q is not UTF-8", kind, name)
	case strings.ContainsFunc(name, func(r rune) bool { return r == '.' && kind != "constraint" && kind != "index" || unicode.IsControl(r) }):
		return invalid("%s name %q holds a dot or a control character", kind, name)
	}
	return nil
}

func isReserved(kind, name string) bool {
	switch {
	case !strings.HasPrefix(name, "_"):
		return false
	case kind == "column":
		return IsReservedColumn(name)
	case kind == "storage", kind == "schema" && name+"." == catalog.StagingPrefix, slices.Contains(catalog.InternalTopics, name):
		return true
	}
	return strings.HasPrefix(strings.ToLower(name), reservedPrefix)
}

// IsReservedColumn reports whether Kalam uses a column name for itself.
func IsReservedColumn(name string) bool {
	return catalog.IsSystemName(name) || strings.HasPrefix(strings.ToLower(name), reservedPrefix)
}

// reservedPrefix begins Kalam's own names in DuckDB, and any that it may need in the future.
const reservedPrefix = "_kalam"

// RoleName rejects names that are reserved or cannot be used to sign in.
func RoleName(name string) error {
	switch {
	case name == "":
		return invalid("an empty name of a role")
	case len(name) > catalog.MaxNameBytes:
		return invalid("a role's name is longer than %d bytes", catalog.MaxNameBytes)
	case !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return r == ':' || unicode.IsControl(r) }):
		return invalid("role name %q holds a colon or a control character", name)
	case name == "none":
		return invalid("role name %q is reserved", name)
	}
	return nil
}

// TopicName rejects topic names that a Kafka broker would not accept.
func TopicName(name string) error {
	legal := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '_' || r == '-'
	}
	switch {
	case name == "" || name == "." || name == "..":
		return invalid("a topic cannot be called %q", name)
	case len(name) > catalog.MaxTopicName:
		return invalid("a topic's name has at most %d characters, not %d", catalog.MaxTopicName, len(name))
	case strings.ContainsFunc(name, func(r rune) bool { return !legal(r) }):
		return invalid("the topic name %q has other characters than ASCII letters, digits, '.', '_' and '-'", name)
	}
	return nil
}
