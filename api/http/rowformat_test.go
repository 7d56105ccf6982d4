package http

import (
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

const ordersPath = "/v1/tables/default/orders/rows"

func newOrders(t *testing.T) *stack {
	t.Helper()
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE TABLE orders (id BIGINT PRIMARY KEY, name TEXT, price DECIMAL(10,2), day DATE, at TIMESTAMPTZ, doc JSON, tags TEXT[])`)
	return s
}

// Every file format produces the same rows.
func TestRowsInAllFormats(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	const want = `1|"Ann; \"A\""|"1234.50"|"2024-12-31"|"2023-11-14T22:13:20.5Z"|{"a":1}|["x"]` + "\n" + `2|""|null|null|null|null|null`
	for _, c := range []struct{ name, query, contentType, body string }{
		{"JSON", "", "application/json", `[{"id":1,"name":"Ann; \"A\"","price":1234.5,"day":"2024-12-31","at":"2023-11-14T22:13:20.5Z","doc":{"a":1},"tags":["x"]},{"id":2,"name":""}]`},
		{"CSV", "", "text/csv", "id,name,price,day,at,doc,tags\r\n1,\"Ann; \"\"A\"\"\",1234.50,2024-12-31,2023-11-14T22:13:20.5Z,\"{\"\"a\"\":1}\",\"[\"\"x\"\"]\"\r\n2,\"\",,,,,\r\n"},
		{
			"a German spreadsheet", "?decimal=comma&dates=dmy&epoch=ms", "text/csv; charset=windows-1252",
			"ID;Name;Price;Day;At;Doc;Tags\r\n1;\"Ann; \"\"A\"\"\";1.234,50;31.12.2024;1700000000500;\"{\"\"a\"\":1}\";\"[\"\"x\"\"]\"\r\n2;\"\";;;;;\r\n",
		},
		{
			"without names", "?header=false&separator=pipe&null=NA&dates=mdy&decimal=point&format=csv", "application/x-www-form-urlencoded",
			"1|Ann; \"A\"|1,234.50|12/31/2024|2023-11-14 22:13:20.5|{\"a\":1}|[\"x\"]\n2|\"\"|NA|NA|NA|NA|NA\n",
		},
		{"TSV", "?epoch=s", "text/tab-separated-values", "id\tname\tprice\tday\tat\tdoc\ttags\n1\tAnn; \"A\"\t1234.5\t2024-12-31\t1700000000.5\t{\"a\":1}\t[\"x\"]\n2\t\"\"\t\\N\t\\N\t\\N\t\\N\t\\N\n"},
	} {
		s := newOrders(t)
		if reply := s.write(ordersPath+c.query, c.body, "Content-Type", c.contentType); reply.RowCount != 2 {
			t.Errorf("%s: %+v", c.name, reply)
		}
		if got := first(s.sql(`SELECT * FROM orders ORDER BY id`)); got != want {
			t.Errorf("%s: rows are\n%s\nwant\n%s", c.name, got, want)
		}
	}
}

func TestEventsBecomeRows(t *testing.T) {
	t.Parallel()
	s := newOrders(t)
	event := `{"id":"evt_1","type":"charge.paid","created":1700000000,"data":{"object":{"id":17,"amount":12.5,"items":[{"sku":"a"}]}}}`
	s.write(ordersPath+"?"+url.Values{
		"into": {"doc"}, "path.id": {"data.object.id"}, "path.at": {"created"}, "path.price": {"data.object.amount"}, "epoch": {"s"}, "http.name": {"X-GitHub-Event"},
	}.Encode(), event, "X-GitHub-Event", "push")
	if got := first(s.sql(`SELECT id, name, price, at, doc->>'type' FROM orders`)); got != `17|"push"|"12.50"|"2023-11-14T22:13:20Z"|"charge.paid"` {
		t.Errorf("the event became %s", got)
	}
	geo := `{"type":"FeatureCollection","features":[{"id":1,"geometry":{"type":"Point"}},{"id":2,"name":7}]}`
	s.write(ordersPath+"?mode=upsert&rows=features&ignore_unknown=true", geo, "Content-Type", "application/geo+json")
	if got := first(s.sql(`SELECT id, name FROM orders ORDER BY id`)); got != "1|null\n2|\"7\"\n17|\"push\"" {
		t.Errorf("the features became %s", got)
	}
}

// Events in the formats documented by other services are converted to rows using only URL options.
func TestEventsOfOtherServices(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	for _, c := range []struct{ name, table, query, body, want string }{
		{
			"GitHub", "id TEXT PRIMARY KEY, event TEXT, repository TEXT, payload JSON",
			"into=payload&http.id=X-GitHub-Delivery&http.event=X-GitHub-Event&path.repository=repository.full_name",
			`{"ref":"refs/heads/main","repository":{"id":1,"full_name":"ann/app"},"commits":[{"id":"c1"}]}`,
			`"72d3162e"|"push"|"ann/app"|{"ref":"refs/heads/main","repository":{"id":1,"full_name":"ann/app"},"commits":[{"id":"c1"}]}`,
		},
		{
			"Stripe", "id TEXT PRIMARY KEY, type TEXT, created TIMESTAMPTZ, amount BIGINT",
			"epoch=s&path.id=id&path.type=type&path.created=created&path.amount=data.object.amount",
			`{"id":"evt_1","object":"event","type":"charge.succeeded","created":1700000000,"data":{"object":{"id":"ch_1","amount":1200}},"livemode":false}`,
			`"evt_1"|"charge.succeeded"|"2023-11-14T22:13:20Z"|1200`,
		},
		{
			"OpenTelemetry", "trace TEXT PRIMARY KEY, at TIMESTAMPTZ, severity TEXT, body TEXT",
			"rows=resourceLogs.scopeLogs.logRecords&epoch=ns&path.trace=traceId&path.at=timeUnixNano&path.severity=severityText&path.body=body.stringValue",
			`{"resourceLogs":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"shop"}}]},"scopeLogs":[{"scope":{"name":"lib"},
				"logRecords":[{"timeUnixNano":"1544712660300000000","severityText":"Information","traceId":"5B8EFFF7","body":{"stringValue":"hello"}}]}]}]}`,
			`"5B8EFFF7"|"2018-12-13T14:51:00.3Z"|"Information"|"hello"`,
		},
		{
			"Debezium", "id BIGINT PRIMARY KEY, email TEXT", "rows=payload.after&mode=upsert",
			`{"schema":{"type":"struct"},"payload":{"before":null,"after":{"id":1004,"email":"ann@example.com"},"op":"c","ts_ms":1700000000000}}
				{"payload":{"before":{"id":7,"email":"x"},"after":null,"op":"d"}}`,
			`1004|"ann@example.com"`,
		},
		{
			"CloudEvents", "id TEXT PRIMARY KEY, source TEXT, time TIMESTAMPTZ, data JSON", "ignore_unknown=true",
			`[{"specversion":"1.0","type":"com.example.made","source":"/shop","id":"A234","time":"2018-04-05T17:31:00Z","data":{"n":1}}]`,
			`"A234"|"/shop"|"2018-04-05T17:31:00Z"|{"n":1}`,
		},
		{
			"GeoJSON", "id TEXT PRIMARY KEY, name TEXT, geometry JSON", "rows=features&path.id=id&path.name=properties.name&path.geometry=geometry",
			`{"type":"FeatureCollection","features":[{"type":"Feature","id":7,"properties":{"name":"Kiel"},"geometry":{"type":"Point","coordinates":[10.1,54.3]}}]}`,
			`"7"|"Kiel"|{"type":"Point","coordinates":[10.1,54.3]}`,
		},
	} {
		s.sql("CREATE TABLE " + c.name + " (" + c.table + ")")
		s.write("/v1/tables/default/"+strings.ToLower(c.name)+"/rows?"+c.query, c.body, "X-GitHub-Event", "push", "X-GitHub-Delivery", "72d3162e")
		if got := first(s.sql("SELECT * FROM " + c.name)); got != c.want {
			t.Errorf("%s became\n%s\nwant\n%s", c.name, got, c.want)
		}
	}
}

// Invalid rows are written to a separate table, regardless of the error. Valid rows are stored.
func TestBadRowsAreSetAside(t *testing.T) {
	t.Parallel()
	s := newOrders(t)
	missing := s.refused(problem.UnknownTable, ordersPath+"?rejects=bad", "{}")
	create, _, _ := strings.Cut(missing.Error.Hint, ";")
	s.sql(create) // the hint is a valid statement
	s.write(ordersPath, `{"id":1,"name":"old"}`)
	lines := "{\"id\":1,\"name\":\"twice\"}\n{\"id\":2,\"nam\":\"x\"}\n{\"id\":3,\"name\":\"good\"}\n{\"id\":4,\"price\":\"much\"}\n{\"id\":5,,}\n{\"id\":6,\"name\":\"good\"}\n"
	if reply := s.write(ordersPath+"?rejects=bad", lines); reply.RowCount != 2 || reply.Rejected != 4 || !slices.Equal(reply.RejectedRows, []int64{1, 2, 4, 5}) {
		t.Errorf("NDJSON: %+v", reply)
	}
	if reply := s.write(ordersPath+"?rejects=default.bad", "id,name\n7,good\n8\n9,\"x\"y\n7,twice\n10,good\n", "Content-Type", "text/csv"); reply.RowCount != 2 || reply.Rejected != 3 {
		t.Errorf("CSV: %+v", reply)
	}
	if got := first(s.sql(`SELECT id, name FROM orders ORDER BY id`)); got != "1|\"old\"\n3|\"good\"\n6|\"good\"\n7|\"good\"\n10|\"good\"" {
		t.Errorf("rows are %s", got)
	}
	want := `1|"{\"id\":1,\"name\":\"twice\"}"|true
2|"8"|true
2|"{\"id\":2,\"nam\":\"x\"}"|true
3|"9,\"x\"y"|true
4|"{\"id\":\"7\",\"name\":\"twice\"}"|true
4|"{\"id\":4,\"price\":\"much\"}"|true
5|"{\"id\":5,,}"|true`
	if got := first(s.sql(`SELECT row, text, length(reason) > 10 AND source = 'default.orders' FROM bad ORDER BY row, text`)); got != want {
		t.Errorf("bad rows are\n%s\nwant\n%s", got, want)
	}
}

func TestRowFormatsThatAreRefused(t *testing.T) {
	t.Parallel()
	s := newOrders(t)
	for _, c := range []struct {
		query, contentType, body string
		code                     problem.Code
		text                     string
	}{
		{"", "text/xml", "<a/>", problem.Unsupported, "rows do not come as text/xml"},
		{"", "", "id,name\n1,a\n", problem.BadJSON, "Content-Type: text/csv"},
		{"", "text/csv", "id,nam\n1,a\n", problem.UnknownColumn, `did you mean "name"?`},
		{"", "text/csv", "id,price\n1,\"1,5\"\n", problem.InvalidValue, "decimal=comma or decimal=point"},
		{"", "text/csv", "id,day\n1,1/2/2024\n", problem.InvalidValue, "dates=dmy"},
		{"", "text/csv", "id,name\n1,a\n2\n", problem.InvalidValue, "row 2: line 3"},
		{"", "text/csv", "id,name,name\n1,a,b\n", problem.DuplicateColumn, "given twice"},
		{"?decimal=point", "text/csv", "id,price\n1,\"0,125\"\n", problem.InvalidValue, "decimal=point"},
		{"?ignore_unknown=true", "text/csv", "1,a\n2,b\n", problem.UnknownColumn, "the first line names no column"},
		{"", "text/tab-separated-values", "id\tname\n1\t\"\n2\tx\n3\t\"\n", problem.InvalidValue, "quote=none"},
		{"", "text/csv", "PK\x03\x04", problem.Unsupported, "Excel workbook"},
		{"", "text/csv; charset=shift_jis", "id,name\n1,\x81\n", problem.BadRequest, "not characters in its encoding"},
		{"?epochs=s", "", "{}", problem.BadRequest, "did you mean epoch?"},
		{"?epoch=min", "", "{}", problem.BadRequest, "s, ms, us or ns"},
		{"?path.=a", "", "{}", problem.BadRequest, `unknown query parameter "path."`},
		{"?http.name=authorization", "", "{}", problem.BadRequest, "is a secret"},
		{"?atomic=true&rejects=orders", "", "{}", problem.BadRequest, "cannot be combined"},
		{"?into=doc", "", `{"a":tru}`, problem.BadJSON, "row 1: it is not valid JSON"},
	} {
		reply := s.refused(c.code, ordersPath+c.query, c.body, "Content-Type", c.contentType)
		if text := reply.Error.Message + " " + reply.Error.Hint; !strings.Contains(text, c.text) {
			t.Errorf("%s %q: %s, want %s", c.query, c.body, text, c.text)
		}
	}
	if a := s.do(http.MethodGet, ordersPath+"/1", nil); a.status != http.StatusNotFound {
		t.Errorf("a refused row was written: %s", a.body)
	}
}

func TestEmptyCellsInUploads(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE TABLE cells (n BIGINT, data BLOB, note TEXT) WITH (type = 'stream')`)
	s.write("/v1/tables/default/cells/rows", "sep=\t\nn\tdata\tnote\n\t\t\n1\t\"\"\t\"\\N\"\n2\t\t\\N\n", "Content-Type", "text/tab-separated-values")
	s.write("/v1/tables/default/cells/rows", "n,data\n3,\"\"\n,\n", "Content-Type", "text/csv")
	if got := first(s.sql(`SELECT * FROM cells ORDER BY n`)); got != `1|""|"\\N"`+"\n2|null|null\n3|\"\"|null" {
		t.Errorf("rows are\n%s", got)
	}
}

// A retried upload receives the original reply, although its generated keys belong to other
// partitions and the table does not reject its rows again.
func TestRepeatedUploadGetsTheFirstReply(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE TABLE numbers (id UUID PRIMARY KEY DEFAULT uuid_v7(), n BIGINT) WITH (partitions = 64);
		CREATE TABLE bad (source TEXT, row BIGINT, reason TEXT, text TEXT) WITH (type = 'stream')`)
	const twice = `{"id":"123e4567-e89b-12d3-a456-426614174000"}`
	upload := func() wire.WriteReply {
		return s.write("/v1/tables/default/numbers/rows?rejects=bad", `{"n":1}{"n":2}{"n":3}`+twice+twice, "Idempotency-Key", "once")
	}
	if first, again := upload(), upload(); first.Rejected != 1 || !reflect.DeepEqual(first, again) {
		t.Errorf("the replies are\n%+v\n%+v", first, again)
	}
}

// A period that could be a thousands separator is never silently read as a decimal point.
func TestPointThatMaySeparateThousands(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE TABLE amounts (id BIGINT PRIMARY KEY, n BIGINT, x DOUBLE, note TEXT, r REAL)`)
	const path = "/v1/tables/default/amounts/rows?mode=upsert&format=csv"
	for _, c := range []struct{ query, body, want, warning string }{
		{"", "id;x\n1;25.000\n1;26.000", "null|26", `"x" (25.000): read with a decimal point`},
		{"&path.id=a&path.x=b", "a;b\n1; -1.250 ", "null|-1.25", "(-1.250)"},
		{"", "id,n\n1,25.000", "25|null", "decimal=comma"},
		{"", "id,x\n1,25.000", "null|25", "decimal=comma"},
		{"", "id;n;x;note\n1;25.00;0.125;25.000", "25|0.125", ""},
		{"&decimal=point", "id;n;x\n1;25.000;25.000", "25|25", ""},
		{"&decimal=comma", "id;n;x\n1;25.000;25.000", "25000|25000", ""},
	} {
		warnings := s.write(path+c.query, c.body).Warnings
		if len(warnings) != min(len(c.warning), 1) || !strings.Contains(strings.Join(warnings, ""), c.warning) {
			t.Errorf("%q: warnings %q, want %q", c.body, warnings, c.warning)
		}
		if got := first(s.sql(`SELECT n, x FROM amounts`)); got != c.want {
			t.Errorf("%q: stored %s, want %s", c.body, got, c.want)
		}
	}
	s.refused(problem.OutOfRange, path, "id,r\n1,1e50")
	for _, body := range []string{"id;N\n1;25.000", "id\tn\n1\t\"25.000\""} {
		if reply := s.refused(problem.InvalidValue, path, body); !strings.Contains(reply.Error.Hint, "decimal=comma") {
			t.Errorf("%q: %+v", body, reply.Error)
		}
	}
}

func TestAlteredValuesGetAWarning(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE TABLE altered (d DECIMAL(10,2), r REAL, x DOUBLE, at TIMESTAMP, tz TIMESTAMPTZ) WITH (type = 'stream')`)
	const path = "/v1/tables/default/altered/rows"
	for _, c := range []struct{ column, value, warning string }{
		{"d", "2.5551", "is rounded to 2.56, because the column is a DECIMAL(10,2)"},
		{"d", "-0.001", "is rounded to 0.00"},
		{"d", "1e-5", "is rounded to 0.00"},
		{"d", "2.55", ""},
		{"d", "-2.5500", ""},
		{"d", "2500e-3", ""},
		{"r", "16777217", "is rounded to 16777216"},
		{"r", "0.123456789", "is rounded"},
		{"r", "0.1", ""},
		{"r", "16777216", ""},
		{"r", "0.10000000149011612", ""},
		{"x", "9007199254740993", "is rounded"},
		{"x", "0.1234567890123456789", "is rounded"},
		{"x", "0.10000000000000001", ""},
		{"x", "0.0", ""},
		{"x", `"-Infinity"`, ""},
		{"at", `"2024-01-01T10:00:00+02:00"`, "loses its time zone and is stored as 2024-01-01 10:00:00"},
		{"at", `"2024-01-01T10:00:00-00:00"`, ""},
		{"at", `"2024-01-01T10:00:00Z"`, ""},
		{"tz", `"2024-01-01T10:00:00+02:00"`, ""},
	} {
		object := func(value string) string { return `{"` + c.column + `":` + value + "}" }
		csv, quoted := c.column+"\n\"\"\n"+c.value+"\n"+c.value, `"`+strings.Trim(c.value, `"`)+`"`
		for query, body := range map[string]string{
			"?format=csv": csv, "?format=csv&decimal=comma": strings.ReplaceAll(csv, c.value, strings.ReplaceAll(quoted, ".", ",")),
			"": object("null") + object(c.value) + object(c.value), "?format=json": object("null") + object(quoted),
		} {
			got := s.write(path+query, body).Warnings
			if c.warning == "" && got == nil {
				continue
			}
			if c.warning == "" || len(got) != 1 || !strings.HasPrefix(got[0], `row 2: column "`+c.column) || !strings.Contains(got[0], c.warning) {
				t.Errorf("%s %q: warnings %q, want %q", query, body, got, c.warning)
			}
		}
	}
}

func TestReasonOfARejectedRowDoesNotRepeatItsNumber(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE TABLE pairs (a BIGINT, b BIGINT) WITH (type = 'stream');
		CREATE TABLE bad (source TEXT, row BIGINT, reason TEXT, text TEXT) WITH (type = 'stream')`)
	s.write("/v1/tables/default/pairs/rows?format=csv&rejects=bad&first_row=11", "a,b\n1,2\n3\n")
	if got := first(s.sql(`SELECT row, reason FROM bad`)); !strings.HasPrefix(got, `12|"line 3: `) {
		t.Errorf("the rejects are %s", got)
	}
}
