package shell

import (
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// kind says what a token is.
type kind int

const (
	space kind = iota
	comment
	word // a name without quotes, or a keyword
	quotedName
	literal // a text in quotes
	number  // also a parameter, such as $1
	symbol  // one character of anything else
)

// token is a part of an SQL text.
type token struct {
	kind kind
	text string
	at   int  // the byte where it begins
	open bool // its end is missing
}

// is reports whether the token is one of some words, which are in upper case.
func (t token) is(words ...string) bool {
	return t.kind == word && slices.ContainsFunc(words, func(w string) bool { return strings.EqualFold(t.text, w) })
}

// scan splits a text into tokens, which together are all of the text.
func scan(sql string) []token {
	var tokens []token
	for at := 0; at < len(sql); {
		t := next(sql[at:])
		t.at = at
		at += len(t.text)
		tokens = append(tokens, t)
	}
	return tokens
}

// next returns the first token of a text, which is not empty.
func next(sql string) token {
	r, size := utf8.DecodeRuneInString(sql)
	switch {
	case unicode.IsSpace(r):
		return run(space, sql, unicode.IsSpace)
	case strings.HasPrefix(sql, "--"):
		return run(comment, sql, func(r rune) bool { return r != '\n' })
	case strings.HasPrefix(sql, "/*"):
		return blockComment(sql)
	case r == '\'':
		return quoted(literal, sql, 1, false)
	case r == '"':
		return quoted(quotedName, sql, 1, false)
	case (r == 'E' || r == 'e') && strings.HasPrefix(sql[1:], "'"):
		return quoted(literal, sql, 2, true)
	case r == '$':
		return dollar(sql)
	case r >= '0' && r <= '9':
		return run(number, sql, func(r rune) bool { return inWord(r) || r == '.' })
	case inWord(r):
		return run(word, sql, inWord)
	}
	return token{kind: symbol, text: sql[:size]}
}

func inWord(r rune) bool { return r == '_' || r == '$' || unicode.IsLetter(r) || unicode.IsDigit(r) }

// run returns the token of all characters that belong to it.
func run(k kind, sql string, belongs func(rune) bool) token {
	if end := strings.IndexFunc(sql, func(r rune) bool { return !belongs(r) }); end >= 0 {
		sql = sql[:end]
	}
	return token{kind: k, text: sql}
}

// quoted returns a token whose last character of the first so many is its quote. Two quotes within
// it stand for one, and so does a backslash and a quote if escapes count.
func quoted(k kind, sql string, begin int, escapes bool) token {
	quote := sql[begin-1]
	for i := begin; i < len(sql); i++ {
		switch {
		case escapes && sql[i] == '\\':
			i++
		case sql[i] != quote:
		case i+1 < len(sql) && sql[i+1] == quote:
			i++
		default:
			return token{kind: k, text: sql[:i+1]}
		}
	}
	return token{kind: k, text: sql, open: true}
}

// dollar returns a parameter, or a text between two tags such as $$ or $body$.
func dollar(sql string) token {
	tag := run(word, sql[1:], func(r rune) bool { return r != '$' && inWord(r) }).text
	if tag != "" && tag[0] <= '9' || !strings.HasPrefix(sql[1+len(tag):], "$") {
		return token{kind: number, text: sql[:1+len(tag)]}
	}
	tag = sql[:len(tag)+2]
	if end := strings.Index(sql[len(tag):], tag); end >= 0 {
		return token{kind: literal, text: sql[:len(tag)+end+len(tag)]}
	}
	return token{kind: literal, text: sql, open: true}
}

// blockComment returns a comment, which may have others within.
func blockComment(sql string) token {
	depth := 0
	for i := 0; i+1 < len(sql); i++ {
		switch sql[i : i+2] {
		case "/*":
			depth++
			i++
		case "*/":
			depth--
			i++
		}
		if depth == 0 {
			return token{kind: comment, text: sql[:i+1]}
		}
	}
	return token{kind: comment, text: sql, open: true}
}

// keywords are those that people write in statements, for colours and completion.
const keywords = `
ADD ALL ALTER ANALYZE AND ANTI ANY AS ASC ASOF AT BEGIN BETWEEN BIGINT BLOB BOOLEAN BY CACHE CANCEL CASCADE CASE CAST
CHAR CHECK CLEAR COLUMN COLUMNS COMMIT CONFLICT CONSTRAINT CONSUME CONSUMER CREATE CROSS CURRENT CURRENT_DATE
CURRENT_TIMESTAMP CURRENT_USER DATE DECIMAL DECODE DEFAULT DELETE DESC DESCRIBE DISTINCT DO DOUBLE DROP EARLIEST ELSE
END EXCEPT EXCLUDE EXECUTE EXISTS EXPLAIN FALSE FILTER FIRST FLUSH FOLLOWING FOR FROM FULL GLOB GRANT GRANTS GROUP
GROUPING GROUPS HAVING HISTORY IF ILIKE IN INDEX INDEXES INNER INSERT INTEGER INTERSECT INTERVAL INTO IS JOB JOIN JSON
KEY KILL LAST LATERAL LATEST LEFT LIKE LIMIT LIVE LOGIN MATCHED MATERIALIZED MERGE MONITOR NATURAL NOT NOTHING NULL
NULLS NUMERIC OF OFFSET ON OR ORDER OUTER OVER OWNER PARTITION PASSWORD PIVOT POLICIES POLICY POSITIONAL PRECEDING
PRIMARY PRODUCE PUBLIC PURGE QUALIFY QUERY QUEUE RANGE REAL RECURSIVE REFRESH RENAME REPLACE RESET RETURNING REVOKE RIGHT
ROLE ROLES ROLLBACK ROW ROWS SCHEMA SCHEMAS SELECT SEMI SET SETS SHOW SIMILAR SMALLINT STATS SUBSCRIBE SUMMARIZE
SUPERUSER TABLE TABLES TAKE TEXT THEN TIME TIMESTAMP TIMESTAMPTZ TO TOKEN TOPIC TRANSACTION TRUE TRUNCATE TYPE
UNBOUNDED UNDROP UNION UNIQUE UNPIVOT UPDATE USER USERS USING UUID VALID VALIDATE VALUES VARCHAR VIEW WAIT WHEN WHERE WINDOW
WITH`

var keywordSet = sync.OnceValue(func() map[string]bool {
	set := map[string]bool{}
	for k := range strings.FieldsSeq(keywords) {
		set[k] = true
	}
	return set
})

func isKeyword(word string) bool { return keywordSet()[strings.ToUpper(word)] }
