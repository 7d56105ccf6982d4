package shell

import (
	"strings"
	"testing"
)

func TestSplit(t *testing.T) {
	t.Parallel()
	for sql, want := range map[string]struct {
		lack       lack
		statements string // joined by |
	}{
		"":                                       {nothing, ""},
		"-- a note":                              {nothing, ""},
		"SELECT 1":                               {semicolon, "SELECT 1"},
		"SELECT 1;":                              {nothing, "SELECT 1"},
		"SELECT 1; ; SELECT 2;":                  {nothing, "SELECT 1|SELECT 2"},
		"SELECT ';':::x -- ;":                    {semicolon, "SELECT ';':::x -- ;"},
		"SELECT 'it''s;":                         {quote, "SELECT 'it''s;"},
		"SELECT E'it\\'s';":                      {nothing, "SELECT E'it\\'s'"},
		`SELECT "a;`:                             {nameQuote, `SELECT "a;`},
		"SELECT $$a;$$, $1;":                     {nothing, "SELECT $$a;$$, $1"},
		"SELECT $x$ $$ ;":                        {quote, "SELECT $x$ $$ ;"},
		"SELECT /* /* ; */ ; */ 1;":              {nothing, "SELECT /* /* ; */ ; */ 1"},
		"SELECT 1 /* ;":                          {commentEnd, "SELECT 1 /* ;"},
		"EXECUTE AS USER 'a' (SELECT 1;":         {parenthesis, "EXECUTE AS USER 'a' (SELECT 1;"},
		"EXECUTE AS USER 'a' (SELECT 1;);":       {nothing, "EXECUTE AS USER 'a' (SELECT 1;)"},
		"BEGIN; SELECT 1;":                       {nothing, "BEGIN|SELECT 1"},
		"BEGIN; SELECT CASE WHEN a THEN b END;":  {nothing, "BEGIN|SELECT CASE WHEN a THEN b END"},
		"begin; SELECT 1; commit;":               {nothing, "begin|SELECT 1|commit"},
		"/* x */ START TRANSACTION; DELETE":      {semicolon, "START TRANSACTION|DELETE"},
		"BEGIN; ROLLBACK; SELECT 'größe' || $1;": {nothing, "BEGIN|ROLLBACK|SELECT 'größe' || $1"},
	} {
		got, lacks := split(sql)
		var texts []string
		for _, s := range got {
			texts = append(texts, s.text)
			if !strings.HasPrefix(sql[s.at:], s.text) {
				t.Errorf("%s: the statement %s is not at %d", sql, s.text, s.at)
			}
		}
		if lacks != want.lack || strings.Join(texts, "|") != want.statements {
			t.Errorf("%s: lacks %c, has %q", sql, lacks, texts)
		}
	}
}

func TestScanKeepsAll(t *testing.T) {
	t.Parallel()
	for _, sql := range []string{"a\x80b", "/", "/*", "-", "$", "$a", "E'", "1.5e3::INT[]", "ä\u00a0ö", "'\\", "*/"} {
		var b strings.Builder
		for _, tok := range scan(sql) {
			b.WriteString(tok.text)
		}
		if b.String() != sql {
			t.Errorf("%q became %q", sql, b.String())
		}
	}
}

func TestSecret(t *testing.T) {
	t.Parallel()
	for entry, want := range map[string]bool{
		"CREATE USER ann PASSWORD 'x';":    true,
		"alter user ann password 'x';":     true,
		"CREATE TOKEN 'ci' FOR ann;":       true,
		`\c http://ann:x@localhost:2900`:   true,
		`\c http://localhost:2900`:         false,
		"SELECT 'password' FROM messages;": false,
	} {
		if secret(entry) != want {
			t.Errorf("secret(%s) = %v", entry, !want)
		}
	}
}
