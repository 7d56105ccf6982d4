package differential

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/seed"
)

// TestPostgresFunctions compares the cases of testdata/functions.txt in the PostgreSQL dialect. A line
// with many combinations of values is sampled, and KALAM_COUNT sets the size of the sample.
func TestPostgresFunctions(t *testing.T) { onBothExecutors(t, compareFunctions) }

func compareFunctions(t *testing.T, s *server) {
	reference := pgtest.Start(t)
	reference.Connect(t).MustExec("CREATE DATABASE unicode TEMPLATE template0 LC_CTYPE 'C.UTF-8'")
	f := functionCases{t: t, rng: seed.Rand(t), values: map[string][]string{}, kalam: s.connect()}
	f.postgres = pgtest.ConnectTo(t, reference.URL()+" dbname=unicode")
	f.onBoth("CREATE TABLE one (id int PRIMARY KEY, g int)")
	f.onBoth("INSERT INTO one VALUES (1, 1)")
	for _, line := range readLines(t, "functions.txt") {
		if m := valuesLine.FindStringSubmatch(line); m != nil {
			f.define(m[1], m[2], m[3])
		} else if sql, ok := strings.CutPrefix(line, "do: "); ok {
			f.onBoth(sql)
		} else {
			f.line(line, seed.Count(t, 8))
		}
	}
}

var (
	valuesLine  = regexp.MustCompile(`^(«\w+») (\w\S*) = (.*)`)
	caseMode    = regexp.MustCompile(`^(refused|query|class): `)
	valuesPlace = regexp.MustCompile(`«.*?»`)
)

type functionCases struct {
	t               *testing.T
	kalam, postgres *pgtest.Conn
	rng             *rand.Rand
	values          map[string][]string
}

func (f *functionCases) onBoth(sql string) {
	f.kalam.MustExec(sql)
	f.postgres.MustExec(sql)
}

func (f *functionCases) define(name, typ, list string) {
	for v := range strings.SplitSeq(strings.NewReplacer("'", "''", "⏎", "\n").Replace(list), " ¦ ") {
		f.values[name] = append(f.values[name], "'"+v+"'::"+typ)
	}
	f.values[name] = append(f.values[name], "NULL::"+typ)
}

func (f *functionCases) choices(place string) []string {
	if values, ok := f.values[place]; ok {
		return values
	}
	return strings.Fields(strings.Trim(place, "«»"))
}

// combination returns case n of a line with literals, and with the columns of a list of values.
func (f *functionCases) combination(line string, n int) (literal, overColumns, values string) {
	literal, overColumns, values = line, line, "0"
	for i, place := range valuesPlace.FindAllString(line, -1) {
		choices := f.choices(place)
		choice := choices[n%len(choices)]
		literal, n = strings.Replace(literal, place, choice, 1), n/len(choices)
		if f.values[place] != nil {
			values += fmt.Sprintf(", CASE WHEN g = 1 THEN %s END AS c%d", choice, i)
			choice = fmt.Sprint("c", i)
		}
		overColumns = strings.Replace(overColumns, place, choice, 1)
	}
	return literal, overColumns, values
}

func (f *functionCases) line(line string, sample int) {
	mode := caseMode.FindString(line)
	line = line[len(mode):]
	total, failures := 1, 0
	for _, place := range valuesPlace.FindAllString(line, -1) {
		total, sample = total*len(f.choices(place)), max(sample, len(f.choices(place)))
	}
	first := f.rng.IntN(total)
	const prime = 1_000_000_007 // its multiples visit every combination
	for n := 0; n < min(total, sample) && failures < 4; n++ {
		literal, overColumns, values := f.combination(line, (first+n*prime)%total)
		paths := []string{literal}
		if !strings.HasPrefix(line, "SELECT ") {
			paths = []string{"SELECT " + literal + " FROM one WHERE id = 1", "SELECT " + overColumns + " FROM (SELECT " + values + " FROM one) v"}
			if mode != "query: " { // RETURNING cannot fall back to DuckDB
				paths[0] = "UPDATE one SET g = 1 WHERE id = 1 RETURNING " + literal
				paths = append(paths, "SELECT DISTINCT ON (g) "+literal+" FROM one")
			}
		}
		if !f.agree(paths, mode) {
			failures++
		}
	}
}

// agree runs equivalent statements.
func (f *functionCases) agree(statements []string, mode string) bool {
	r, err := f.postgres.Exec(statements[0])
	want, refused := exactResult(r, err), mode == "refused: "
	if strings.HasPrefix(pgtest.SQLState(err), "42") || refused && err != nil {
		f.t.Errorf("%s is invalid: %v", statements[0], err)
		return false
	} else if refused {
		want = "0A000"
	} else if err != nil && mode == "class: " {
		want = want[:2]
	}
	for _, sql := range statements {
		if r, err := f.kalam.Exec(sql); !strings.HasPrefix(exactResult(r, err), want) {
			f.t.Errorf("%s\n got %s %v\nwant %s", sql, exactResult(r, err), err, want)
			return false
		}
	}
	return true
}

// exactResult returns the SQLSTATE, or the types and the rows in order.
func exactResult(r pgtest.Result, err error) string {
	if err != nil {
		return pgtest.SQLState(err)
	}
	rows, _ := json.Marshal(r.Rows) // strings cannot fail
	return fmt.Sprint(r.Types, string(rows))
}
