package loader

import (
	"fmt"
	"path/filepath"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxName is the most bytes that the name of a column or table has.
const maxName = 63

// plainName makes a name of letters, digits and underscores that needs no quotes but for capitals.
func plainName(text string) string {
	name := strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return r
		}
		return '_'
	}, strings.TrimSpace(text))
	for strings.Contains(name, "__") {
		name = strings.ReplaceAll(name, "__", "_")
	}
	if name = cut(strings.Trim(name, "_"), maxName); name == "" {
		return "data"
	}
	if unicode.IsDigit(rune(name[0])) {
		return cut("t_"+name, maxName)
	}
	return name
}

// tableName is the name of the table that a file makes: people_2024 for data/People 2024.csv.gz.
func tableName(file string) string {
	name := withoutCompression(filepath.Base(file))
	return strings.ToLower(plainName(strings.TrimSuffix(name, filepath.Ext(name))))
}

// columnNames returns valid and distinct names for the columns of a file. Names that are valid
// already take precedence, so the result for them does not depend on the order of the columns.
func columnNames(given []string) []string {
	taken := make(map[string]bool, len(given))
	names := make([]string, len(given))
	for i, name := range given {
		if name == validName(name, i) && !taken[strings.ToLower(name)] {
			names[i], taken[strings.ToLower(name)] = name, true
		}
	}
	for i := range given {
		if names[i] != "" {
			continue
		}
		name := validName(given[i], i)
		names[i] = name
		for n := 2; taken[strings.ToLower(names[i])]; n++ {
			names[i] = fmt.Sprintf("%s_%d", cut(name, maxName-5), n)
		}
		taken[strings.ToLower(names[i])] = true
	}
	return names
}

// validName returns a name that the column at a place can have.
func validName(given string, place int) string {
	words := strings.FieldsFunc(strings.ToValidUTF8(given, ""), unicode.IsControl)
	for i := range words {
		words[i] = strings.TrimSpace(words[i])
	}
	name := strings.TrimSpace(cut(strings.TrimLeft(strings.ReplaceAll(strings.Join(words, " "), ".", "_"), "_ "), maxName))
	if name == "" {
		return fmt.Sprintf("column%d", place+1)
	}
	return name
}

// cut returns as much of text as fits into size bytes.
func cut(text string, size int) string {
	if len(text) <= size {
		return text
	}
	for size > 0 && !utf8.RuneStart(text[size]) {
		size--
	}
	return text[:size]
}
