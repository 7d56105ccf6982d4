package pgsql

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse"
)

// analyzeDefinition runs f, and returns the error with which it fails.
func analyzeDefinition(text string, o Options, f func(*definer)) (err error) {
	defer func() {
		if value := recover(); value != nil {
			failed, _ := value.(failure)
			err = cmp.Or(failed.err, fmt.Errorf("translate a definition: %v", value))
		}
	}()
	d := &definer{analyzer: newAnalyzer(text, o), expressions: map[string]string{}}
	d.defines = true
	f(d)
	return nil
}

// RetranslateCheck translates the source of a constraint for the columns of a row type.
func RetranslateCheck(source *expr.Source, row pgvalue.Type, o Options) (sql string, _ error) {
	err := analyzeDefinition("SELECT "+source.SQL, o, func(d *definer) {
		columns := each(row.Fields, func(f pgvalue.Column) *column { return &column{Column: f} })
		sql = d.condition(d.recorded(source), &scope{from: requalified(from{columns: columns}, "", nil)}, "CHECK").String()
	})
	return sql, err
}

// RetranslateView adapts the stored query of a view to another catalog, if it is a translation. It fails
// unless the recorded source has the stored translation in the old one.
func RetranslateView(stored string, before, after Options) (sql string, _ error) {
	old, quoted := cutSource(stored)
	if quoted == "" {
		return stored, nil
	}
	source, _ := strconv.Unquote(quoted) // an empty text fails below
	translate := func(d *definer) {
		_, sql = d.viewBody(queryTree(source), nil)
		pieces, err := parse.Split(sql)
		require(err == nil)
		sql = pieces[0].Text()
	}
	err := analyzeDefinition(source, before, func(d *definer) {
		translate(d)
		require(strings.TrimSpace(withoutSource(sql)) == strings.TrimSpace(old))
	})
	err = cmp.Or(err, analyzeDefinition(source, after, translate))
	return sql, err
}
