package loader

import (
	"errors"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/format/tabular"
)

func TestTableIsFound(t *testing.T) {
	t.Parallel()
	const header, first, second = "id,name,n\n", "1,Ann,10\n", "2,Bob,20\n"
	const body = header + first + second
	var cases []conversion
	for name, c := range map[string]struct{ text, note string }{
		"title":                {"Report\n" + body, `above the table (--skip says how many lines to skip): line 1, "Report"`},
		"titles from Excel":    {"Report 2024,,\n,,\n\"Made by Ann, May\",,\n" + body, "2 lines"},
		"title with a comma":   {"Sales, May 2024\n" + body, "line 1"},
		"title with quotes":    {"\"Sales\" in May\n" + body, "line 1"},
		"two titles":           {"Report\nSales\n\n" + body, "2 lines"},
		"comments":             {"# made by x, y, z\n#\n" + header + first + "# a remark\n" + second, "comment (--all-lines loads it): line 5"},
		"separator line":       {"sep=;\nid;name;n\n1;Ann;10\n2;Bob;20\n", ""},
		"title and semicolons": {"Sales, May, Kiel\nid;name;n\n1;Ann;10\n2;Bob;20\n", "line 1"},
		"spaces":               {header + first + "   \n" + second, "skipped as empty: line 3"},
		"empty rows":           {header + ",,\n" + first + second + ",,\n,,\n", "skipped as empty (--all-lines loads it): 3 lines"},
		"margins":              {",id,name,n,\n,1,Ann,10,\n,2,Bob,20,\n", ""},
		"repeated header":      {header + first + header + second, "repeated header"},
		"footer":               {body + "\nSource: a survey, 2024\n(2 rows)\n", "footer (--all-lines loads it): 2 lines"},
		"total":                {body + "Total: 30\n", `footer (--all-lines loads it): line 4, "Total: 30"`},
		"old line ends":        {"Report\rid,name,n\r1,Ann,10\r2,Bob,20\r", "line 1"},
		"single quotes":        {"'id','name','n'\n1,'Ann',10\n2,'Bob',20\n", "single quotes"},
		"title without commas": {"Sales\nid;name;n\n1;Ann;10\n2;Bob;20\n", "line 1"},
	} {
		cases = append(cases, conversion{name: name, text: c.text, note: c.note, columns: "id BIGINT, name TEXT, n BIGINT", rows: `1 "Ann" 10 / 2 "Bob" 20`})
	}
	checkConversions(t, cases)
}

func TestHeaders(t *testing.T) {
	t.Parallel()
	checkConversions(t, []conversion{
		{name: "none", text: "1,Ann\n2,Bob\n", columns: "column1 BIGINT, column2 TEXT", rows: `1 "Ann" / 2 "Bob"`, note: "has no header"},
		{name: "none, texts", text: "Ann,Kiel\nBob,Kiel\nEve,Kiel\n", rows: `"Ann" "Kiel" / "Bob" "Kiel" / "Eve" "Kiel"`},
		{name: "none, a gap", text: "1,,\n2,x,3\n4,y,5\n", rows: `1 null null / 2 "x" 3 / 4 "y" 5`},
		{name: "said", text: "1,Ann\n2,Bob\n", query: "header=true", columns: "1 BIGINT, Ann TEXT", rows: `2 "Bob"`},
		{name: "unsure", text: "Ann,Kiel\nBob,Bonn\n", rows: `"Bob" "Bonn"`, note: "--header false loads it"},
		{name: "years", text: "land,2019,2020\nx,5,6\n", columns: "land TEXT, 2019 BIGINT, 2020 BIGINT", rows: `"x" 5 6`},
		{name: "repeated name", text: "id,phone,phone,note\n1,111,222,\n", columns: "id BIGINT, phone BIGINT, phone_2 BIGINT, note TEXT", rows: "1 111 222 null", note: "renamed"},
		{name: "line break", text: "id,\"unit\nprice\"\n1,2\n", columns: "id BIGINT, unit price BIGINT", rows: "1 2"},
		{name: "index without a name", text: ",v\n0,5\n1,6\n", columns: "column1 BIGINT, v BIGINT", rows: "0 5 / 1 6"},
		{name: "commented", text: "# made by x\n# x,y\n1,2\n3,4\n", columns: "# x BIGINT, y BIGINT", rows: "1 2 / 3 4"},
		{name: "names of rows", text: "\"a\",\"b\"\n\"x\",1,2\n\"y\",3,4\n", columns: "column1 TEXT, a BIGINT, b BIGINT", rows: `"x" 1 2 / "y" 3 4`, note: "as R writes"},
		{name: "two lines", text: "a,,b,\nx,y,x,y\n1,2,3,4\n", rows: `"x" "y" "x" "y" / "1" "2" "3" "4"`, note: "may be a title or the header"},
		{name: "separator line, said", text: "sep=;\na;b\n1;2\n", query: "separator=semicolon", columns: "a BIGINT, b BIGINT", rows: "1 2"},
		{name: "skip", text: "a,b\nc,d\ne,f\n", options: Options{Skip: new(int64(1))}, columns: "c TEXT, d TEXT", rows: `"e" "f"`},
	})
}

func TestRowsAreNotLost(t *testing.T) {
	t.Parallel()
	checkConversions(t, []conversion{
		{name: "short rows", text: "name,n,m\nAnn,1\nBob\nEve,2,3\nJo Lee\n", rows: `"Ann" 1 null / "Bob" null null / "Eve" 2 3 / "Jo Lee" null null`, note: "too few cells"},
		{name: "short last row", text: "id,n,m\n1,2,3\nA-1,5\n", rows: `"1" 2 3 / "A-1" 5 null`, note: "too few cells"},
		{name: "narrower table", text: "a,b,c,d\n1,2,3,4\n5,6,7,8\n\nday,who,what\nMay,Ann,tea\n", refusal: "line 5 follows an empty line"},
		{name: "keys and values below", text: "a,b,c\n1,2,3\n5,6,7\n\nRows,2\n", refusal: "line 5 may be a row or a footer"},
		{name: "title above two headers", text: "Trips,,,\n,,,\nday,by,,sum\n,,,\nx,a,b,c\ny,1,2,3\n", rows: `"x" "a" "b" "c" / "y" "1" "2" "3"`},
		{name: "text amid rows", text: "id,n\n1,2\nsee below\n3,4\n", rows: `"1" 2 / "see below" null / "3" 4`},
		{name: "two tables", text: "a,n\nx,1\n\nThe other table\ny,2\n", rows: `"x" 1 / "The other table" null / "y" 2`, note: "title of another table"},
		{name: "sections", text: "a,b,n\nx,y,1\n,,\nGifts,,\nu,v,2\n", rows: `"x" "y" 1 / "Gifts" null null / "u" "v" 2`, note: "title of another table"},
		{name: "quoted #", text: "t,u\na,\n\"# x\",\nb,\n\"# y\",\n", rows: `"a" null / "# x" null / "b" null / "# y" null`},
		{name: "colors", text: "color,n\n#ff0000,1\n#00ff00,2\n", rows: `"#ff0000" 1 / "#00ff00" 2`},
		{name: "total as a name", text: "firm,n\nShell,1\nTotal,2\n", rows: `"Shell" 1 / "Total" 2`, note: "looks like a total"},
		{name: "all lines", text: "id,n\n1,2\nTotal\n", options: Options{AllLines: true}, rows: `"1" 2 / "Total" null`},
		{name: "list", text: "name\nAnn\na;b\nname\n", columns: "name TEXT", rows: `"Ann" / "a;b" / "name"`},
		{name: "list with commas", text: "name\nSmith, John\nDoe, Jane\n", refusal: "line 2 has 2 cells"},
		{name: "list of fractions", text: "price\n1,5\n2,5\n", refusal: "line 2 has 2 cells"},
		{name: "names of rows", text: "a,b\nx,1,2\ny,3,4\n", refusal: "line 2 has 3 cells"},
		{name: "long row", text: "a,b\n1,2\n3,4,5\n6,7\n", refusal: "line 3 has 3 cells"},
		{name: "open quote", text: "a,b\n1,\"x\n2,y\n", refusal: "line 2: a cell begins with a double quote"},
		{name: "ditto marks", text: "a,b\n1,\"\n2,x\n3,\"\n", refusal: "--quote none"},
		{name: "lone quotes in TSV", file: "a.tsv", text: "a\tb\n1\t\"\n2\tx\n3\t5\"\n", refusal: "--quote none reads them as rows"},
		{name: "lone quotes, said", file: "a.tsv", text: "a\tb\n1\t\"\n2\t5\"\n", query: "quote=none", rows: `1 "\"" / 2 "5\""`},
		{name: "one quote in TSV", file: "a.tsv", text: "a\tb\n1\t\"\n2\tx\n", rows: `1 "\"" / 2 "x"`, note: "ordinary characters"},
		{name: "rows in a cell", file: "a.tsv", text: "a\tb\n1\t\"x\n7\ty\"\n", options: Options{Rejects: "bad"}, refusal: "--quote double as one row"},
		{name: "rows in a cell, said", file: "a.tsv", text: "a\tb\n1\t\"x\n7\ty\"\n", query: "quote=double", rows: `1 "x\n7\u0009y"`},
		{name: "quoted word in TSV", file: "a.tsv", text: "a\tb\n1\t\"Hi\" he said\n", rows: `1 "\"Hi\" he said"`},
		{name: "line break in TSV", file: "a.tsv", text: "a\tb\n1\t\"x\ny\"\n", rows: `1 "x\ny"`},
	})
}

func TestDataIsNotSkipped(t *testing.T) {
	t.Parallel()
	const (
		body   = "id,name,n\n1,a,1\n2,b,2\n"
		wider  = "id,name\n1,Ann\n2,Bob\nid,name,age\n3,Cid,30\n4,Dan,40\n5,Eva,50\n6,Fay,60\n"
		footer = "line 4 may be a row or a footer"
	)
	rejects, all := Options{Rejects: "bad"}, Options{AllLines: true}
	checkConversions(t, []conversion{
		{name: "other separator", text: body + "3;c;3\n", refusal: footer},
		{name: "mostly another separator", text: body + strings.Repeat("3;c;3\n", 60), refusal: footer},
		{name: "short rows", text: body + "A-1\nA-2\n", table: "id TEXT, name TEXT, n BIGINT", refusal: footer},
		{name: "quoted rows", text: body + "\"3,c,3\"\n", refusal: footer},
		{name: "line break", text: "id,msg\n1,hello\n2,see you\nlater\n", refusal: footer},
		{name: "colon", text: "title,year\nAlien,1979\nDune: Part Two\n", refusal: "line 3 may be a row or a footer"},
		{name: "brackets", text: "name,city\nAnn,Rome\nBob,Oslo\n(anonymous)\n", refusal: footer},
		{name: "line break and colon", text: "id,msg\n1,hello\n2,Dear Ann\nRegards: Bob\n", refusal: footer},
		{name: "remark in the first row", text: "name,\nBob,vip\nCid,3\nDan,4\n", refusal: "--skip 1"},
		{name: "total", text: body + "Total,3\n", refusal: "--rejects"},
		{name: "many remarks", text: body + strings.Repeat("Note: x\n", maxRemarks+1), refusal: footer},
		{name: "more remarks than are held", text: body + strings.Repeat("Note: x\n", maxHeld+2), refusal: "or a footer"},
		{name: "marked row", text: body + "#3,c\n4,d,4\n", refusal: "line 4 may be a row or a comment"},
		{name: "wider table", text: wider, refusal: "--skip 3"},
		{name: "wider existing table", text: wider, table: "id BIGINT, name TEXT, age BIGINT", refusal: "--skip 3"},
		{name: "list", text: "name\nAnn\nBob\nCid,vip\nDan,1\nEva,2\n", refusal: "--skip 3"},
		{name: "list with a remark", text: "name,\nAnn,\nBob,vip\nCid,3\nDan,4\n", refusal: "--skip 2"},
		{name: "keys and values", text: "Report,Sales\nMade,2024-01-31\n\n" + body, refusal: "--skip 3"},
		{name: "many titles", text: strings.Repeat("Ann\n", maxRemarks+1) + "\n" + body, refusal: "--skip 7"},
		{name: "title, rejects", text: "Report\n" + body, options: rejects, refusal: "--skip 1"},
		{name: "title, all lines", text: "Report\n" + body, options: all, refusal: "--skip 1"},
		{name: "title, skipped", text: "Report\n" + body, options: Options{Rejects: "bad", Skip: new(int64(1))}, rows: `1 "a" 1 / 2 "b" 2`},
	})
}

func TestDoubtfulHeadersAreRefused(t *testing.T) {
	t.Parallel()
	const (
		titled    = "Report 2024,,\nRegion,North,\nname,qty,price\nAnn,1,2.5\nBob,2,3.5\n"
		commented = "# exported 2024-01-01, by Ann\nid,name\n1,a\n2,b\n# page 2, continued\n3,c\n"
		sizes     = "sku,10,20,30\nA,11,21,31\nB,12,22,32\n"
	)
	checkConversions(t, []conversion{
		{name: "titles", text: titled, refusal: "--skip 2 takes line 3 as the header, --skip 0 line 1"},
		{name: "title", text: titled[len("Report 2024,,\n"):], refusal: "--skip 1 takes line 2"},
		{name: "titles, skipped", text: titled, options: Options{Skip: new(int64(2))}, rows: `"Ann" 1 2.5 / "Bob" 2 3.5`},
		{name: "title, kept", text: "a,b,\nx,y,z\n1,2,3\n", options: Options{Skip: new(int64(0))}, rows: `"x" "y" "z" / "1" "2" "3"`},
		{name: "comment", text: commented, refusal: "--skip 1 takes line 2"},
		{name: "comment above texts", text: "# made by Ann, May\nname,city\nAnn,Kiel\n", refusal: "--skip 1 takes line 2"},
		{name: "comment above a list", text: "# made by Ann\nname\nAnn\n", refusal: "--skip 1 takes line 2"},
		{name: "marked header", text: "# name, city\nAnn,Kiel\nBob,Rome\n", rows: `"Ann" "Kiel" / "Bob" "Rome"`},
		{name: "marked header of numbers", text: "# of items, price\n1,2\n3,4\n", rows: "1 2 / 3 4"},
		{name: "numbers as names", text: sizes, refusal: "line 1 may be the header or a row"},
		{name: "numbers as names, a table", text: sizes, table: "sku TEXT, a BIGINT, b BIGINT, c BIGINT", refusal: "--header true"},
		{name: "numbers as names, said", text: sizes, query: "header=true", rows: `"A" 11 21 31 / "B" 12 22 32`},
		{name: "numbers as names, known", text: sizes, table: "sku TEXT, 10 BIGINT, 20 BIGINT, 30 BIGINT", rows: `"A" 11 21 31 / "B" 12 22 32`},
		{name: "ascending row", text: "Ann,10,20\nBob,11,21\n", rows: `"Ann" 10 20 / "Bob" 11 21`, note: "--header true"},
	})
}

func TestSecondHeaderIsRefused(t *testing.T) {
	t.Parallel()
	const body, refusal = "id,first,last\nA1,Ann,Lee\n", "line 3 may be a second header"
	var cases []conversion
	for _, header := range []string{"id,last,first", "\uFEFFlast,ID,First", "id,last", "age,last,id", "id,first,city", "id,last,first,age", "#id,last,first", "ID,_last,Fir st"} {
		text := body + header + "\nA3,Fox,Cid\n"
		cases = append(cases, conversion{name: header, text: text, refusal: refusal},
			conversion{name: header, text: text, table: "id TEXT, first TEXT, last TEXT", options: Options{Rejects: "bad"}, refusal: refusal})
	}
	checkConversions(t, append(cases,
		conversion{name: "all lines", text: "a,b\nb,a\n", options: Options{AllLines: true}, rows: `"b" "a"`},
		conversion{name: "one name", text: "a,b\nb,b\na,x\n", query: "header=true", rows: `"b" "b" / "a" "x"`},
		conversion{name: "names as values", text: "who,yes,no\nAnn,no,yes\n1,yes,no\n", rows: `"Ann" "no" "yes" / "1" "yes" "no"`},
		conversion{name: "two of three names", text: "user,group,role\nbob,group,user\n", rows: `"bob" "group" "user"`, note: "may be a second header"},
		conversion{name: "other names", text: "sku,price,qty\nA1,10,3\nsku,quantity,cost\nA3,5,12\n", options: Options{Rejects: "bad"}, refusal: refusal},
		conversion{name: "another first name", text: "sku,price,qty\nA1,10,3\ncode,qty,price\nA3,5,12\n", options: Options{Rejects: "bad"}, refusal: refusal},
		conversion{name: "another first name, texts", text: body + "nr,last,first\n", rows: `"A1" "Ann" "Lee" / "nr" "last" "first"`, note: "may be a second header"},
		conversion{name: "no first header", text: "A1,10,3\nA2,1,1\nsku,qty,price\nA3,5,12\n", table: "sku TEXT, price INTEGER, qty INTEGER", refusal: refusal},
		conversion{name: "letters", text: "a,b,c\na,b,x\n", rows: `"a" "b" "x"`},
		conversion{name: "years", text: "land,2019,2020\nland,2020,2019\n", query: "header=true", rows: `"land" 2020 2019`},
	))
}

func TestSecondHeaderWithOtherNames(t *testing.T) {
	t.Parallel()
	const above, below = "id,price,qty\n1,2,3\n2,3,4\n", "nr,menge,preis\n5,6,7\n"
	const rows, doubt = `"1" "2" "3" / "2" "3" "4" / "nr" "menge" "preis" / "5" "6" "7"`, "may be a second header"
	rejects := Options{Rejects: "bad"}
	checkConversions(t, []conversion{
		{name: "apart", text: above + "\n" + below, rows: rows, note: doubt},
		{name: "empty cells", text: above + ",,\n" + below, rows: rows, note: doubt},
		{name: "rejects", text: above + below, options: rejects, rows: rows, note: doubt},
		{name: "apart, rejects", text: above + "\n" + below, options: rejects, refusal: "line 5 " + doubt},
		{name: "caption, rejects", text: above + "\n# part 2\n" + below, options: rejects, refusal: "line 6 " + doubt},
		{name: "a bad row", text: above + "\n3,x,y\n", options: rejects, rows: `1 "2" "3" / 2 "3" "4" / 3 "x" "y"`},
	})
}

func TestNamesMayRecurAsValues(t *testing.T) {
	t.Parallel()
	checkConversions(t, []conversion{
		{name: "dictionary", text: "name,type,label\nname,text,Name\nkind,type,Kind\n", rows: `"name" "text" "Name" / "kind" "type" "Kind"`},
		{name: "words", text: "word,lemma,pos\nword,word,N\nlemma,lemma,N\n", rows: `"word" "word" "N" / "lemma" "lemma" "N"`},
		{name: "no header", text: "ann,staff\nbob,staff\ncid,staff\n", rows: `"ann" "staff" / "bob" "staff" / "cid" "staff"`},
	})
}

func TestMessagesNameTheCause(t *testing.T) {
	t.Parallel()
	checkConversions(t, []conversion{
		{name: "Ctrl-Z", text: "id,v\n1,a\n\x1a", refusal: "line 3 is a Ctrl-Z"},
		{name: "narrow header", text: "Ann\nBob,3\nCid,4\n", table: "a TEXT, n INTEGER", refusal: "the header in line 1 gives 1"},
		{name: "not UTF-16", text: "id,v\n1,a\n", options: Options{Encoding: "utf-16"}, refusal: "not in the encoding utf-16"},
		{name: "UTF-16", text: "v\x00\n\x00\n\x4e", options: Options{Encoding: "utf-16"}, rows: `"上"`},
		{name: "sheet", text: "v\n1\n", options: Options{Sheet: "x"}, rows: "1", note: "--sheet is ignored"},
	})
}

func TestRejectsGetEveryOtherLine(t *testing.T) {
	t.Parallel()
	for _, rest := range []string{strings.Repeat("3;c;3\n", 4), strings.Repeat("3;c;3\n", 250), "# x\nid,name,n\n(2 rows)\nTotal,3\n"} {
		j := &job{Loader: &Loader{Options: Options{Rejects: "bad"}}}
		f, err := openFile("-", strings.NewReader("id,name,n\n1,a,1\n2,b,2\n"+rest))
		if err = errors.Join(err, j.parseOptions()); err != nil {
			t.Fatal(err)
		}
		defer f.close()
		f.format = tabular.FormatCSV
		if _, err := j.study(t.Context(), f); err != nil {
			t.Fatal(err)
		}
		if notes := strings.Join(j.notes, "\n"); strings.Contains(notes, "loaded") {
			t.Errorf("%.20q: a note says that a rejected line is loaded: %s", rest, notes)
		}
		r, err := j.source.open()
		if err != nil {
			t.Fatal(err)
		}
		defer r.close()
		good, bad := 0, 0
		for next, err := r.next(); err == nil; next, err = r.next() {
			if next.fault == nil {
				good++
			} else {
				bad++
			}
		}
		if want := strings.Count(rest, "\n"); good != 2 || bad != want {
			t.Errorf("%.20q: %d rows and %d rejects, want 2 and %d", rest, good, bad, want)
		}
	}
}

func TestFirstRows(t *testing.T) {
	t.Parallel()
	checkConversions(t, []conversion{
		{name: "like a comment", text: "#1,a,5\n#2,b,6\nx3,c,7\n", query: "header=false", rows: `"#1" "a" 5 / "#2" "b" 6 / "x3" "c" 7`},
		{name: "like a title", text: "Ann,,\nBob,1,2\nCy,3,4\n", query: "header=false", rows: `"Ann" null null / "Bob" 1 2 / "Cy" 3 4`},
		{
			name: "more tables", text: "who,what\nAnn,tea\n\nwho,where\nBob,Rome\n\nwho,why\n",
			columns: "who TEXT, what TEXT", rows: `"Ann" "tea" / "who" "where" / "Bob" "Rome" / "who" "why"`,
		},
		{name: "units", text: "a,b\n,kg\n1,2\n3,4\n", rows: `null "kg" / 1 "2" / 3 "4"`, note: `may belong to the header: line 2, ",kg"`},
	})
}

func TestValidFilesAreReadPlainly(t *testing.T) {
	t.Parallel()
	const joined, apart = "id,v\n1,'tis\n2,dogs'\n3,'a'\n", `1 "'tis" / 2 "dogs'" / 3 "'a'"`
	checkConversions(t, []conversion{
		{name: "apostrophes", text: joined, rows: apart},
		{name: "apostrophes, a table", text: joined, table: "id BIGINT, v TEXT", rows: apart},
		{name: "apostrophes in the header", text: strings.Replace(joined, "v", "'v'", 1), rows: apart},
		{name: "enclosed", text: "id,v\n1,'007'\n2,'x'\n", rows: `1 "'007'" / 2 "'x'"`, note: "--quote single"},
		{name: "enclosed, one column", text: "v\n'a'\n'b'\n", rows: `"'a'" / "'b'"`},
		{name: "enclosed, no header", text: "1,'a'\n2,'b'\n3,'c'\n", rows: `1 "a" / 2 "b" / 3 "c"`, note: "single quotes"},
		{name: "enclosed separator", text: "id,v\n1,'a,b'\n2,'x'\n", rows: `1 "a,b" / 2 "x"`, note: "single quotes"},
		{name: "semicolons", text: "tags\na;b\nc;d\ne;f\n", columns: "tags TEXT", rows: `"a;b" / "c;d" / "e;f"`, note: "not split at ';'"},
		{name: "bars", text: "path\nfoo|bar\nx|y\n", columns: "path TEXT", rows: `"foo|bar" / "x|y"`},
		{name: "tabs", text: "v\n1\t2\n3\t4\n", columns: "v TEXT", rows: `"1\u00092" / "3\u00094"`},
		{name: "some semicolons", text: "ua\nA (X11; Linux)\nB (NT; Win64)\ncurl\n", rows: `"A (X11; Linux)" / "B (NT; Win64)" / "curl"`},
		{name: "the table's column", text: "title\nFoo|Bar\n1|2\n", table: "title TEXT", rows: `"Foo|Bar" / "1|2"`},
		{name: "a title like a column", text: "a\na;b\nx;y\n", table: "a TEXT, b TEXT", rows: `"x" "y"`},
		{name: "a bar in each line", text: "id,a|b\n1,x|y\n2,z|w\n", rows: `1 "x|y" / 2 "z|w"`},
		{name: "a comma in each line", text: "name;price, net\nx;1,5\ny;2,5\n", rows: `"x" 1.5 / "y" 2.5`},
		{name: "years above years", text: "land,1990,1991\nDE,1980,2001\nFR,1999,2010\n", rows: `"DE" 1980 2001 / "FR" 1999 2010`},
		{name: "like a comment", text: "# tag,name\nx,Ann\ny,Bob\n", rows: `"x" "Ann" / "y" "Bob"`},
		{name: "final point", text: "id,v\n1,.5\n2,5.\n", columns: "id BIGINT, v DOUBLE", rows: "1 0.5 / 2 5"},
		{name: "ordinals", text: "id,v\n1,1.\n2,2.\n", rows: `1 "1." / 2 "2."`, note: "ordinal"},
		{name: "short patch", text: "id,a,b\n1,x,y\n2,z\n", options: Options{Mode: "patch"}, table: "id BIGINT, a TEXT, b TEXT", refusal: "2 of 3 cells"},
		{name: "short upsert", text: "id,a,b\n1,x,y\n2,z\n", options: Options{Mode: "upsert"}, table: "id BIGINT, a TEXT, b TEXT", refusal: "2 of 3 cells"},
	})
}
