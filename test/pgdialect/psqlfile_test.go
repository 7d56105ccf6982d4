package pgdialect

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// scriptStatement is a statement of a file for psql, with the input of COPY.
type scriptStatement struct {
	line       int
	sql, input string
}

var (
	betweenStatements = regexp.MustCompile(`^(\s|--.*|(?s:/\*.*?\*/))*`)
	scriptToken       = regexp.MustCompile(`^(?s:--[^\n]*|/\*.*?\*/|[Ee]'(?:[^'\\]|\\.)*'|'[^']*'|"[^"]*"|(\$(?:[\pL_]\w*)?\$)|\w+|.)`)
	copiesInput       = regexp.MustCompile(`(?is)^copy .*from stdin`)
	namesDataFile     = regexp.MustCompile(`^\\set filename .*'/(data/\w+\.data)'`)
)

// readScript returns the statements of dir/sql/name.sql. It omits psql's commands, except those for COPY.
func readScript(t *testing.T, dir, name string) (all []scriptStatement) {
	read := func(path string) string {
		text, err := os.ReadFile(filepath.Join(dir, path))
		must(t, err)
		return string(text)
	}
	text, dataFile := read("sql/"+name+".sql"), ""
	for rest := text; ; {
		if rest = rest[len(betweenStatements.FindString(rest)):]; rest == "" {
			return all
		}
		s := scriptStatement{line: 1 + strings.Count(text[:len(text)-len(rest)], "\n")}
		s.sql, rest = cutStatement(rest)
		switch m := namesDataFile.FindStringSubmatch(s.sql); {
		case m != nil:
			dataFile = m[1]
		case copiesInput.MatchString(strings.TrimPrefix(s.sql, `\`)):
			s.input, rest, _ = strings.Cut(rest, "\\.\n")
			s.sql, s.input = strings.TrimPrefix(s.sql, `\`), strings.TrimPrefix(s.input, "\n")
		case strings.Contains(s.sql, ":'filename'"):
			s.sql, s.input = strings.Replace(s.sql, ":'filename'", "STDIN", 1), read(dataFile)
		}
		if s.sql != "" && s.sql[0] != '\\' {
			all = append(all, s)
		}
	}
}

func cutStatement(text string) (statement, rest string) {
	if text[0] == '\\' {
		statement, rest, _ = strings.Cut(text, "\n")
		return statement, rest
	}
	for at, depth := 0, 0; at < len(text); {
		m := scriptToken.FindStringSubmatch(text[at:])
		switch at += len(m[0]); {
		case m[1] != "":
			at += strings.Index(text[at:], m[1]) + len(m[1])
		case m[0] == "(":
			depth++
		case m[0] == ")":
			depth--
		case m[0] == ";" && depth <= 0:
			return text[:at-1], text[at:]
		}
	}
	return text, ""
}
