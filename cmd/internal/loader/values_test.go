package loader

import (
	"strings"
	"testing"
)

func TestTypesOfColumns(t *testing.T) {
	t.Parallel()
	checkConversions(t, []conversion{
		{
			name: "plain", text: "id,ok,price,day,at,seen,ref,doc,clock,empty\n" +
				"1,true,1.5,2024-01-31,2024-01-31 10:00:00,2024-01-31T10:00:00Z,123e4567-e89b-12d3-a456-426614174000,[1],10:30,\n" +
				"-2,FALSE, 2 ,2024/2/1,2024-01-31,2024-01-31T10:00:00.5+02:00,,[],9:05:10,\n",
			columns: "id BIGINT, ok BOOLEAN, price DOUBLE, day DATE, at TIMESTAMP, seen TIMESTAMPTZ, ref UUID, doc JSON, clock TIME, empty TEXT",
			rows: `1 "true" 1.5 "2024-01-31" "2024-01-31 10:00:00" "2024-01-31 10:00:00Z" "123e4567-e89b-12d3-a456-426614174000" [1] "10:30" null / ` +
				`-2 "FALSE" 2 "2024-02-01" "2024-01-31" "2024-01-31 10:00:00.5+02:00" null [] "9:05:10" null`,
		},
		{
			name: "German", text: "n;betrag;anteil;tag\n1.234;1.234,50;0,5;1.2.2024\n5;7;1;31.12.2024\n", note: `"n" (1.234)`,
			columns: "n BIGINT, betrag DOUBLE, anteil DOUBLE, tag DATE", rows: `1234 1234.50 0.5 "2024-02-01" / 5 7 1 "2024-12-31"`,
		},
		{
			name: "American", text: "n,paid,at\n\"1,234\",\"1,234.50\",12/31/2024 1:05 PM\n5,7,1/2/2024 10:00 AM\n", note: "order mdy",
			columns: "n BIGINT, paid DOUBLE, at TIMESTAMP", rows: `1234 1234.50 "2024-12-31 13:05" / 5 7 "2024-01-02 10:00"`,
		},
		{
			name: "JSON", file: "a.json", text: `{"id":"7","x":1.5,"at":"2024-01-31T10:00:00Z","ok":true}{"x":"many","who":{"a":1}}`,
			columns: "id TEXT, x TEXT, at TIMESTAMPTZ, ok BOOLEAN, who JSON", rows: `"7" 1.5 "2024-01-31 10:00:00Z" true / "many" {"a":1}`,
		},
		{name: "text, then array", file: "a.json", text: `{"a":"x"} {"a":[1]}`, columns: "a JSON", rows: `"x" / [1]`},
		{name: "one stray value", text: "a,b\n1,x\n2,x\nn/a,x\n", columns: "a TEXT, b TEXT", rows: `"1" "x" / "2" "x" / "n/a" "x"`, note: `"a" (n/a): stays TEXT`},
	})
}

func TestNumbersKeepTheirValue(t *testing.T) {
	t.Parallel()
	const address = "id,ip,kg\n1,192.168.100.200,0.125\n"
	checkConversions(t, []conversion{
		{name: "address", text: address, columns: "id BIGINT, ip TEXT, kg DOUBLE", rows: `1 "192.168.100.200" 0.125`},
		{name: "address, typed", text: address, table: "id BIGINT, ip TEXT, kg DOUBLE", rows: `1 "192.168.100.200" 0.125`},
		{name: "address, German", text: "ip;a;kg\n192.168.100.200;1.234,5;0.125\n", rows: `"192.168.100.200" 1234.5 0.125`},
		{name: "millions", text: "n;p\n1.200.400;1,5\n950.000;2\n7;0,25\n", columns: "n BIGINT, p DOUBLE", rows: "1200400 1.5 / 950000 2 / 7 0.25", note: "thousands"},
		{name: "millions without commas", text: "n;p\n1.200.400;1\n", rows: `"1.200.400" 1`, note: "--decimal"},
		{name: "text raises a doubt", text: "a;kg\n1.234,5;1.125\n", table: "a TEXT, kg DOUBLE", refusal: "--decimal"},
		{name: "a comma elsewhere", text: "a;kg\n1,5;1.125\n", rows: `1.5 "1.125"`, note: "--decimal"},
		{name: "a comma elsewhere, typed", text: "a;kg\n1,5;1.125\n", table: "a DOUBLE, kg DOUBLE", refusal: `numbers such as "1.125"`},
		{name: "thousands, integer", text: "a;n\n1;25.000\n", table: "a BIGINT, n BIGINT", refusal: `numbers such as "25.000"`},
		{name: "thousands, said", text: "a;n\n1;25.000\n", query: "decimal=comma", table: "a BIGINT, n BIGINT", rows: "1 25000"},
		{name: "versions", text: "v,n\n1.10,1.10\n1.1,1.5\n", columns: "v TEXT, n DOUBLE", rows: `"1.10" 1.10 / "1.1" 1.5`, note: "versions"},
		{name: "versions by name", text: "version\n1.9\n1.10\n", columns: "version TEXT", rows: `"1.9" / "1.10"`},
		{name: "versions, typed", text: "v\n1.9\n1.10\n", table: "v DOUBLE", rows: "1.9 / 1.10", note: "read as numbers, because the column is a DOUBLE"},
		{name: "code, typed", text: "v\n32E01\n1.5\n", table: "v DOUBLE", rows: "32e01 / 1.5", note: "read as numbers, because"},
		{name: "zeros, typed", text: "v\n007\n", table: "v DECIMAL(5,1)", rows: "7", note: "read as numbers, because"},
		{name: "months", text: "v\n01\n010\n00\n-08\n", table: "v INTEGER", rows: "1 / 10 / 0 / -8", note: "would keep codes such as 007"},
		{name: "months, said", text: "v\n09\n", options: Options{Types: map[string]string{"v": "INT"}}, rows: "9", note: "would keep codes"},
		{name: "zeros, JSON", file: "a.json", text: `{"v":"007"}`, table: "v INTEGER", rows: "7", note: "would keep codes"},
		{name: "thousands, new table", text: "town;n\nAurich;42.000\n", rows: `"Aurich" "42.000"`, note: "--decimal"},
		{name: "points elsewhere", text: "a;kg\n1.5;1.125\n", rows: "1.5 1.125", note: `"kg" (1.125): read with a decimal point`},
		{name: "versions do not vote", text: "a;n\n1.1;2.500\n1.10;800\n", rows: `"1.1" "2.500" / "1.10" "800"`, note: "--decimal"},
		{name: "thousands, tabs", text: "a\tn\nx\t42.000\n", rows: `"x" 42.000`, note: "read with a decimal point"},
		{name: "thousands, one column", text: "n\n42.000\n", table: "n DECIMAL(10,2)", rows: "42.000", note: "read with a decimal point"},
		{name: "a comma elsewhere, integer", text: "n;p\n42.000;1,50\n", table: "n INTEGER, p DOUBLE", rows: "42000 1.50", note: "'.' separates thousands"},
		{name: "a quoted comma, integer", text: "n,p\n42.000,\"1,50\"\n", table: "n INTEGER, p DOUBLE", refusal: "--decimal"},
		{name: "a stray comma", text: "n,p\n7.125,\"3,5\"\n2.250,red\n", table: "n DOUBLE, p TEXT", rows: `7.125 "3,5" / 2.250 "red"`, note: "decimal point"},
		{name: "a quoted comma, double", text: "n,p\n42.000,\"1,50\"\n", table: "n DOUBLE, p DOUBLE", refusal: "--decimal"},
		{name: "a quoted comma, new table", text: "n,p\n42.000,\"1,50\"\n", rows: `"42.000" "1,50"`, note: "--decimal"},
		{name: "a comma in a text", text: "n;p\n2.500;1,50\n", table: "n DOUBLE, p TEXT", refusal: "--decimal"},
		{name: "a dash among commas", text: "n;p\n2.500;1,50\n800;-\n", table: "n DOUBLE, p TEXT", refusal: "--decimal"},
		{name: "a word among commas", text: "n;p\n3.500;1,25\n80;offen\n7;2,50\n", table: "n DOUBLE, p TEXT", refusal: "--decimal"},
		{name: "an abbreviation among commas", text: "n;p\n3.500;1,25\n80;k.A.\n", table: "n DOUBLE, p TEXT", refusal: "--decimal"},
		{name: "a comma among words", text: "n;p\n3.500;3,5\n80;red\n7;blue\n", table: "n DOUBLE, p TEXT", rows: `3.500 "3,5" / 80 "red" / 7 "blue"`, note: "decimal point"},
		{name: "NA among commas", text: "n,p\n800,NA\n2.500,\"1.234,50\"\n", rows: `"800" "NA" / "2.500" "1.234,50"`, note: "--decimal"},
		{name: "ports", text: "id,ports\n1,\"80,443\"\n2,\"22,443,993\"\n", rows: "1 80443 / 2 22443993", note: "and ',' separates thousands"},
		{name: "thousands, commas", text: "a,n\n1,25.000\n", table: "a BIGINT, n BIGINT", rows: "1 25.000", note: "read with a decimal point"},
		{name: "prices", text: "v\n1.10\n1.1\n1.05\n", columns: "v DOUBLE", rows: "1.10 / 1.1 / 1.05"},
		{name: "TSV", file: "a.tsv", text: "id\tkg\n1\t0,125\n", rows: `1 0.125`, note: "decimal comma"},
		{name: "list", text: "id,sizes\n1,\"38,40\"\n", rows: `1 "38,40"`, note: "--decimal"},
		{name: "thousands or fraction", text: "a,b\n\"1,234\",1.5\n", rows: `"1,234" 1.5`, note: "--decimal"},
		{name: "said", text: "a,b\n\"1,234\",x\n", query: "decimal=comma", rows: `1.234 "x"`},
		{name: "said wrongly", text: "a,b\n\"0,125\",x\n", query: "decimal=point", table: "a DOUBLE, b TEXT", refusal: "not a number with a decimal point"},
		{name: "both signs", text: "a;b\n1,5;x\n2.5;y\n", rows: `"1,5" "x" / "2.5" "y"`},
		{name: "signs", text: "a,b\n+1.5,.5\n-2,NaN\n", columns: "a DOUBLE, b DOUBLE", rows: `1.5 0.5 / -2 "NaN"`},
		{name: "printed doubles", text: "a,b\n0.30000000000000004,0.95973685430362821\n1.5e-20,1\n", columns: "a DOUBLE, b DOUBLE", rows: `0.30000000000000004 0.95973685430362821 / 1.5e-20 1`},
		{
			name: "exact", text: "a,b,c\n12345678901234567890,1234567890123456.75,9007199254740993\n1,2,0.5\n",
			columns: "a DECIMAL(38,0), b DECIMAL(38,2), c DECIMAL(38,1)", rows: `12345678901234567890 1234567890123456.75 9007199254740993 / 1 2 0.5`,
		},
		{name: "beyond every type", text: "a,b\n1e+999,1e-999\n", columns: "a TEXT, b TEXT", rows: `"1e+999" "1e-999"`},
		{name: "rounded to zero", text: "a\n1.5e-20\n", table: "a DECIMAL(38,16)", refusal: "1.5e-20 would be 0"},
		{name: "rounded to zero, JSON", file: "a.json", text: `{"a":1.5e-20}`, table: "a DECIMAL(38,16)", refusal: "1.5e-20 would be 0"},
		{name: "too small for a REAL", text: "a\n1e-50\n", table: "a REAL", refusal: "1e-50 would be 0"},
		{name: "too small for a DOUBLE", text: "a\n1e-400\n", table: "a DOUBLE", refusal: "1e-400 would be 0"},
		{name: "zero in a list", text: "a\n[0.01]\n", table: "a DECIMAL(5,1)[]", refusal: "0.01 would be 0"},
		{name: "zero in a list, JSON", file: "a.json", text: `{"a":[[0, 1e-60]]}`, table: "a REAL[][]", refusal: "1e-60 would be 0"},
		{name: "rounded in a list", text: "a\n[1.25]\n", table: "a DECIMAL(5,1)[]", rows: "[1.25]", note: "are rounded"},
		{name: "months", text: "month\n2023.10\n2023.11\n", columns: "month TEXT", rows: `"2023.10" / "2023.11"`},
		{name: "rounded", text: "a\n1.005\n", table: "a DECIMAL(6,2)", rows: "1.005", note: "are rounded"},
	})
}

func TestTextsStayTexts(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"+4915100000000", "+1.4155551234", "415 555 123", "32E0134", "1e5", "00501", "1.", "1_000", "0x1F", "18.12.1", "1.2.3", "2024.1.15", "24-03-05",
		"25/12/65", "09-Mar-11", "1/2/2024", "Room 1 2 2024", "Version 1.2.2024", "2024-02-30", "3:45", "24:00:00", "NO", "F", "y", "nan",
		"2024-01-31T10:00:00.123456789Z", "2024-01-31 10:00 EST", "[1", strings.Repeat("9", 40),
	} {
		checkConversions(t, []conversion{{name: text, text: "id,v\n1," + text + "\n", columns: "id BIGINT, v TEXT", rows: `1 "` + text + `"`}})
	}
}

func TestDatesKeepTheirValue(t *testing.T) {
	t.Parallel()
	checkConversions(t, []conversion{
		{name: "each column its order", text: "a,b\n31/1/2024,1/31/2024\n1/2/2024,1/2/2024\n", rows: `"2024-01-31" "2024-01-31" / "2024-02-01" "2024-01-02"`},
		{name: "order of another column", text: "a,b\n31/1/2024,1/2/2024\n", rows: `"2024-01-31" "2024-02-01"`, note: `"b" (1/2/2024): read in the order dmy`},
		{name: "both orders", text: "a\n31/1/2024\n1/31/2024\n", rows: `"31/1/2024" / "1/31/2024"`},
		{name: "either order", text: "a\n1/2/2024\n", rows: `"1/2/2024"`, note: "--dates dmy"},
		{name: "either order, typed", text: "a\n1/2/2024\n", table: "a DATE", refusal: "--dates dmy"},
		{name: "short year, typed", text: "a\n25/12/65\n", table: "a DATE", refusal: `dates such as "25/12/65"`},
		{name: "short year, said", text: "a\n24-03-05\n", query: "dates=ymd", rows: `"2024-03-05"`, note: "1970 to 2069"},
		{name: "names of months", text: "a\n\"Tue, 31 Dec 2024\"\nJan 2 2024\n", columns: "a DATE", rows: `"2024-12-31" / "2024-01-02"`},
		{name: "some zones", text: "a\n2024-01-31 10:00Z\n2024-01-31 10:00\n", columns: "a TEXT", rows: `"2024-01-31 10:00Z" / "2024-01-31 10:00"`},
		{name: "zone dropped", text: "a\n2024-01-31 10:00+02\n", table: "a TIMESTAMP", rows: `"2024-01-31 10:00+02"`, note: "time zones are dropped"},
	})
}

func TestNullsAndEmptyValues(t *testing.T) {
	t.Parallel()
	checkConversions(t, []conversion{
		{name: "empty BLOB", text: "a,b,c\n\"\",,\"\"\n1,,\n", table: "a TEXT, b BLOB, c BLOB", rows: `"" null "" / "1" null null`},
		{name: `\N`, file: "a.tsv", text: "a\tb\n\\N\t\"\\N\"\n", rows: `null "\\N"`},
		{name: "the document null", text: "a\nnull\n", table: "a JSON", rows: "null", note: "null is stored as NULL"},
		{name: "a row of NULL", text: "a,b\n,\n\n \n1,2\n", options: Options{AllLines: true}, rows: "null null / 1 2"},
		{name: `\N in CSV`, text: "a,b\n\\N,x\n", rows: `"\\N" "x"`},
	})
}

func TestColumnsOfAnExistingTable(t *testing.T) {
	t.Parallel()
	checkConversions(t, []conversion{
		{name: "renamed", text: "_id,Unit.Price,,id\n1,2,3,4\n", table: "id_2 BIGINT, Unit_Price BIGINT, column3 BIGINT, id BIGINT", columns: "id_2 BIGINT, Unit_Price BIGINT, column3 BIGINT, id BIGINT", rows: "1 2 3 4"},
		{name: "other letters", file: "a.json", text: `{"A":1,"a":2}`, table: "a BIGINT, A_2 TEXT", columns: "A_2 TEXT, a BIGINT", rows: "1 2"},
		{name: "renamed before", text: "_id\n7\n", table: "id BIGINT, id_2 BIGINT", refusal: `may be "id" or "id_2"`},
		{name: "other letters before", text: "T\n7\n", table: "t BIGINT, T_2 BIGINT", refusal: `may be "t" or "T_2"`},
		{name: "a second line", text: "Line\nx\n", table: "line TEXT, line_2 TEXT", columns: "line TEXT", rows: `"x"`},
		{name: "no header", text: "1,x\n2,y\n", table: "row_id BIGINT, n BIGINT, s TEXT", columns: "n BIGINT, s TEXT", rows: `1 "x" / 2 "y"`, note: "fill the columns n, s"},
		{name: "numbers as names", text: "1,2\n3,4\n", table: "1 BIGINT, 2 BIGINT", rows: "3 4"},
		{name: "unknown", text: "nmae\nx\n", table: "name TEXT", refusal: `did you mean "name"?`},
		{name: "all unknown", text: "a\nx\n", query: "ignore_unknown=true", table: "name TEXT", refusal: "has none of the columns"},
		{name: "same type", text: "a\n1\n", options: Options{Types: map[string]string{"a": "varchar(9)"}}, table: "a VARCHAR(9)", rows: `"1"`},
		{name: "other type", text: "a\n1\n", options: Options{Types: map[string]string{"a": "TEXT"}}, table: "a BIGINT", refusal: "is a BIGINT, not a TEXT"},
		{name: "other key", text: "a\n1\n", options: Options{Key: []string{"a"}}, table: "row_id BIGINT, a BIGINT", refusal: "its key is (row_id)"},
	})
}

func TestNames(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"data/People 2024.csv.gz": "people_2024", "2024.csv": "t_2024", "Zürich.parquet": "zürich", "-": "data", "a--b.ndjson.xz": "a_b",
	} {
		if got := tableName(file); got != want {
			t.Errorf("%s: %s, want %s", file, got, want)
		}
	}
	got := columnNames([]string{"createdAt", "", "_id", "ID", "a.b", "id", "id_2", "two \r\nlines", strings.Repeat("ü", 50)})
	if want := "createdAt,column2,id_3,ID,a_b,id_4,id_2,two lines," + strings.Repeat("ü", 31); strings.Join(got, ",") != want {
		t.Errorf("names are %q, want %s", got, want)
	}
}

func TestRealIsRoundedOnlyIfItLacksDigits(t *testing.T) {
	t.Parallel()
	for value, rounded := range map[string]bool{"0.33333334": false, "16777216": false, "16777217": true, "0.123456789": true} {
		c := conversion{text: "v\n" + value + "\n", table: "v REAL"}
		if _, _, notes, err := c.run(t); err != nil || strings.Contains(notes, "rounded") != rounded {
			t.Errorf("%s: %q, %v", value, notes, err)
		}
	}
}

func TestPartitionFolderGetsANote(t *testing.T) {
	t.Parallel()
	checkConversions(t, []conversion{{file: "year=2020/a.csv", text: "v\n1\n", rows: "1", note: "the folder year=2020"}})
}
