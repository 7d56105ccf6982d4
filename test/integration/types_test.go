package integration

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/link"
	"kalamlog.dev/kalam/test/fixture"
)

// columnValues are values of a column type, as JSON has them.
type columnValues struct {
	column string // the type in CREATE TABLE
	values []string
	// what makes a value of a parameter in a statement; default the parameter itself
	expression string
}

// valuesOfTypes are the least and the largest value of each type, and awkward ones. A new type
// needs a case here.
func valuesOfTypes() map[datum.Kind]columnValues {
	return map[datum.Kind]columnValues{
		datum.Bool:     {column: "BOOLEAN", values: []string{`true`, `false`}},
		datum.SmallInt: {column: "SMALLINT", values: []string{`-32768`, `32767`}},
		datum.Integer:  {column: "INTEGER", values: []string{`-2147483648`, `2147483647`}},
		datum.BigInt:   {column: "BIGINT", values: []string{`-9223372036854775808`, `9223372036854775807`}},
		datum.Real:     {column: "REAL", values: []string{`0.1`, `-3.4028235e+38`, `"NaN"`, `"Infinity"`}},
		datum.Double:   {column: "DOUBLE", values: []string{`1.7976931348623157e+308`, `5e-324`, `"-Infinity"`, `0.1`}},
		datum.Decimal:  {column: "DECIMAL(38,10)", values: []string{`"9999999999999999999999999999.9999999999"`, `"-0.0000000001"`}},
		datum.Text:     {column: "TEXT", values: []string{`""`, `"é\"'\\\n\t\u0001🙂 </script>"`, `"NULL"`, `" $1 "`}},
		datum.Blob:     {column: "BLOB", values: []string{`""`, `"AP+AJw=="`}, expression: "from_base64(%s)"},
		datum.Date:     {column: "DATE", values: []string{`"0001-01-01"`, `"9999-12-31"`}},
		datum.Time:     {column: "TIME", values: []string{`"00:00:00"`, `"23:59:59.999999"`}},
		datum.Timestamp: {column: "TIMESTAMP", values: []string{
			`"0001-01-01T00:00:00"`, `"9999-12-31T23:59:59.999999"`, `"1969-12-31T23:59:59.999999"`,
		}},
		datum.TimestampTZ: {column: "TIMESTAMPTZ", values: []string{`"0001-01-01T00:00:00Z"`, `"9999-12-31T23:59:59.999999Z"`}},
		datum.UUID:        {column: "UUID", values: []string{`"00000000-0000-0000-0000-000000000000"`, `"ffffffff-ffff-ffff-ffff-ffffffffffff"`}},
		datum.JSON:        {column: "JSON", values: []string{`{"a":[1,9007199254740993,null],"é":"\""}`, `"text"`, `[]`, `-0.5`}},
		datum.JSONB:       {column: "JSONB", values: []string{`{"a": [1, 9007199254740993, null], "é": "\""}`, `"text"`, `[]`, `-0.5`}},
		datum.Interval:    {column: "INTERVAL", values: []string{`"00:00:00"`, `"-1 year -2 months 3 days -04:05:06.000007"`, `"2562047788:00:54.775807"`}},
		datum.List:        {column: "TEXT[]", values: []string{`[]`, `["a,b",null,"","NULL","{\"}"]`}},
	}
}

// TestEveryTypeThroughEveryInterface writes values of every column type through each interface, and
// checks that each interface returns them unchanged.
func TestEveryTypeThroughEveryInterface(t *testing.T) {
	suite.Needs(t, "node")
	t.Parallel()
	r := newTypeRig(t)
	_, before := r.poll(`SELECT * FROM every`, "")
	r.post(0)
	r.insert(100)
	r.copyByGo(200)
	r.copyByJavaScript(300)
	r.copyByKafka(400)

	r.check("key read", r.byKeys())
	r.check("SELECT", r.selected())
	r.check("live query", r.followed(before))
	r.followByGo()
	r.check("Kafka", r.consumed())
	for _, suffix := range []string{".changes", ".avro", ".protobuf", ".jsonschema"} {
		r.produce(r.records(suffix, len(r.ids)))
		r.check("SELECT after a producer of "+suffix, r.selected())
	}
	r.flush("every", 1)
	r.want(r.statement(`EXPLAIN SELECT * FROM every`), "read parquet")
	r.check("SELECT from Parquet", r.selected())
	r.restore()
	r.check("SELECT after a restore", r.selected())
	r.check("key read after a restore", r.byKeys())
	r.stop()
}

// typeRig is a server with a table of a column of each type.
type typeRig struct {
	*served
	types []columnValues
	rows  []map[string]string // by column, of each way of writing
	ids   []int               // of what is written
}

func newTypeRig(t *testing.T) *typeRig {
	t.Helper()
	r := &typeRig{served: start(t, testConfig(filepath.Join(t.TempDir(), "data")))}
	known := valuesOfTypes()
	columns := []string{"id BIGINT PRIMARY KEY"}
	most := 0
	for _, k := range columnKinds() {
		c, ok := known[k]
		if !ok {
			t.Errorf("no values of the type %s", k)
			continue
		}
		columns = append(columns, fmt.Sprintf("c%d %s", len(r.types), c.column))
		r.types = append(r.types, c)
		most = max(most, len(c.values))
	}
	r.sql(`CREATE TABLE every (` + strings.Join(columns, ", ") + `) WITH (partitions = 1)`)
	for i := range most {
		row := map[string]string{}
		for c, typ := range r.types {
			row[fmt.Sprint("c", c)] = typ.values[i%len(typ.values)]
		}
		r.rows = append(r.rows, row)
	}
	nothing := map[string]string{}
	for c := range r.types {
		nothing[fmt.Sprint("c", c)] = "null"
	}
	r.rows = append(r.rows, nothing)
	return r
}

// columnKinds are the kinds of types that columns have.
func columnKinds() (kinds []datum.Kind) {
	for k := range datum.Kind(math.MaxUint8) {
		for _, t := range []datum.Type{{Kind: k}, {Kind: k, Precision: 1}, {Kind: k, Elem: &datum.Type{Kind: datum.Text}}} {
			if t.Valid() {
				kinds = append(kinds, k)
			}
		}
	}
	return kinds
}

// post writes the rows over HTTP.
func (r *typeRig) post(from int) {
	r.t.Helper()
	var body []string
	for i, row := range r.rows {
		members := []string{fmt.Sprintf(`"id":%d`, from+i)}
		for name, value := range row {
			members = append(members, fmt.Sprintf("%q:%s", name, value))
		}
		body = append(body, "{"+strings.Join(members, ",")+"}")
	}
	r.want(r.body(http.MethodPost, "/v1/tables/default/every/rows", "["+strings.Join(body, ",")+"]"), fmt.Sprintf(`"row_count":%d`, len(r.rows)))
	r.wrote(from)
}

func (r *typeRig) wrote(from int) {
	for i := range r.rows {
		r.ids = append(r.ids, from+i)
	}
}

// insert writes the rows by statements with parameters.
func (r *typeRig) insert(from int) {
	r.t.Helper()
	for i, row := range r.rows {
		request := wire.SQLRequest{Params: []json.RawMessage{json.RawMessage(strconv.Itoa(from + i))}}
		values := []string{"$1"}
		for c, typ := range r.types {
			value := row[fmt.Sprint("c", c)]
			if strings.HasPrefix(typ.column, "JSON") && value != "null" { // a statement takes its text
				text, _ := json.Marshal(value)
				value = string(text)
			}
			request.Params = append(request.Params, json.RawMessage(value))
			expression := fmt.Sprintf("$%d", c+2)
			if typ.expression != "" {
				expression = fmt.Sprintf(typ.expression, expression)
			}
			values = append(values, expression)
		}
		request.SQL = `INSERT INTO every VALUES (` + strings.Join(values, ", ") + `)`
		body, err := json.Marshal(request)
		if err != nil {
			r.t.Fatal(err)
		}
		r.want(r.body(http.MethodPost, "/v1/sql", string(body)), `"row_count":1`)
	}
	r.wrote(from)
}

// copyByGo writes what the client for Go reads of the first rows.
func (r *typeRig) copyByGo(from int) {
	r.t.Helper()
	client, err := link.New(r.url)
	if err != nil {
		r.t.Fatal(err)
	}
	rows, err := link.Collect(link.Each[map[string]any](client.Query(r.t.Context(), `SELECT * FROM every WHERE id < 100 ORDER BY id`)))
	if err != nil {
		r.t.Fatal(err)
	}
	for i, row := range rows {
		for c, typ := range r.types {
			row[fmt.Sprint("c", c)] = sendable(typ, row[fmt.Sprint("c", c)])
		}
		row["id"] = from + i
	}
	if _, err := client.Table("every").Insert(r.t.Context(), rows); err != nil {
		r.t.Fatal(err)
	}
	r.wrote(from)
}

// followByGo expects that the client for Go gives the columns of a live query the types that they
// have in a result.
func (r *typeRig) followByGo() {
	r.t.Helper()
	client, err := link.New(r.url)
	if err != nil {
		r.t.Fatal(err)
	}
	var want *arrow.Schema
	for batch, err := range client.Query(r.t.Context(), `SELECT * FROM every`) {
		if err != nil {
			r.t.Fatal(err)
		}
		want = batch.Schema()
	}
	for event, err := range client.Subscribe(r.t.Context(), `SELECT * FROM every`).Events() {
		if err != nil {
			r.t.Fatal(err)
		}
		if initial, ok := event.(*link.Initial); ok {
			if got := initial.Data.Schema(); !got.Equal(want) {
				r.t.Errorf("a live query has %s\na result %s", got, want)
			}
			return
		}
	}
	r.t.Error("the live query has no rows")
}

// sendable returns what was read as encoding/json can write it, which has no infinity and no
// dates without a time.
func sendable(typ columnValues, value any) any {
	switch v := value.(type) {
	case float32, float64:
		switch text := fmt.Sprint(v); text {
		case "NaN":
			return text
		case "+Inf", "-Inf":
			return strings.Replace(strings.TrimPrefix(text, "+"), "Inf", "Infinity", 1)
		}
	case time.Time:
		if typ.column == "DATE" {
			return v.Format(time.DateOnly)
		}
	}
	return value
}

// copyByJavaScript does the same with the client for JavaScript.
func (r *typeRig) copyByJavaScript(from int) {
	r.t.Helper()
	client, err := filepath.Abs("../../link/js/index.js")
	if err != nil {
		r.t.Fatal(err)
	}
	cmd := exec.CommandContext(r.t.Context(), "node", "--input-type=module", "-e", fmt.Sprintf(`
		import { Client } from %q;
		const client = new Client(%q);
		const { rows } = await client.query('SELECT * FROM every WHERE id < 100');
		await client.table('every').insert(rows.map((row) => ({ ...row, id: row.id + %dn })));`, client, r.url, from))
	if out, err := cmd.CombinedOutput(); err != nil {
		r.t.Fatalf("%v\n%s", err, out)
	}
	r.wrote(from)
}

// check compares the rows that were read, by id, with those that were written.
func (r *typeRig) check(how string, got map[int]map[string]json.RawMessage) {
	r.t.Helper()
	for _, id := range r.ids {
		row := got[id]
		if row == nil {
			r.t.Errorf("%s: row %d is missing", how, id)
			continue
		}
		for c, typ := range r.types {
			name := fmt.Sprint("c", c)
			if have, want := canonical(r.t, row[name]), canonical(r.t, json.RawMessage(r.rows[id%100][name])); have != want {
				r.t.Errorf("%s: row %d: %s is %s, not %s", how, id, typ.column, have, want)
			}
		}
	}
	if len(got) != len(r.ids) {
		r.t.Errorf("%s: %d rows, not %d", how, len(got), len(r.ids))
	}
}

// canonical writes texts and objects in one way, and numbers as they are.
func canonical(t *testing.T, raw json.RawMessage) string {
	t.Helper()
	var value any
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	if err := d.Decode(&value); err != nil {
		t.Fatalf("%q: %v", raw, err)
	}
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// byID takes rows as JSON objects.
func (r *typeRig) byID(objects ...json.RawMessage) map[int]map[string]json.RawMessage {
	r.t.Helper()
	rows := map[int]map[string]json.RawMessage{}
	for _, o := range objects {
		var row map[string]json.RawMessage
		if err := json.Unmarshal(o, &row); err != nil {
			r.t.Fatalf("%s: %v", o, err)
		}
		var id int
		if err := json.Unmarshal(row["id"], &id); err != nil {
			r.t.Fatalf("%s: %v", o, err)
		}
		rows[id] = row
	}
	return rows
}

func (r *typeRig) byKeys() map[int]map[string]json.RawMessage {
	r.t.Helper()
	var rows []json.RawMessage
	for _, id := range r.ids {
		var reply struct{ Row json.RawMessage }
		if err := json.Unmarshal([]byte(r.body(http.MethodGet, fmt.Sprintf("/v1/tables/default/every/rows/%d", id), "")), &reply); err != nil {
			r.t.Fatal(err)
		}
		rows = append(rows, reply.Row)
	}
	return r.byID(rows...)
}

func (r *typeRig) selected() map[int]map[string]json.RawMessage {
	r.t.Helper()
	body := r.body(http.MethodPost, "/v1/sql", `{"sql":"SELECT * FROM every"}`, "Accept", "application/x-ndjson")
	var rows []json.RawMessage
	for line := range strings.Lines(body) {
		rows = append(rows, json.RawMessage(line))
	}
	return r.byID(rows...)
}

// followed returns the rows that a live query tells of behind a position.
func (r *typeRig) followed(position string) map[int]map[string]json.RawMessage {
	r.t.Helper()
	var rows []json.RawMessage
	for len(rows) < len(r.ids) {
		var events string
		events, position = r.poll(`SELECT * FROM every`, position)
		var reply struct {
			Events []struct {
				Event string
				Data  struct{ Row json.RawMessage }
			}
		}
		if err := json.Unmarshal([]byte(events), &reply); err != nil {
			r.t.Fatalf("%s: %v", events, err)
		}
		for _, e := range reply.Events {
			if e.Event == "insert" {
				rows = append(rows, e.Data.Row)
			}
		}
	}
	return r.byID(rows...)
}

func (r *typeRig) consumed() map[int]map[string]json.RawMessage {
	r.t.Helper()
	var rows []json.RawMessage
	for _, record := range r.records("", len(r.ids)) {
		rows = append(rows, record.Value)
	}
	return r.byID(rows...)
}

// records returns the first n records of a topic of the table.
func (r *typeRig) records(suffix string, n int) (all []*kgo.Record) {
	r.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(r.kafka), kgo.ConsumeTopics("every"+suffix), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		r.t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(r.t.Context(), fixture.Patience)
	defer cancel()
	for len(all) < n {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			r.t.Fatalf("%d of %d records: %v", len(all), n, err)
		}
		fetches.EachRecord(func(record *kgo.Record) { all = append(all, record) })
	}
	return all[:n]
}

// produce writes records to the table.
func (r *typeRig) produce(records []*kgo.Record) {
	r.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(r.kafka))
	if err != nil {
		r.t.Fatal(err)
	}
	defer client.Close()
	for _, record := range records {
		written := &kgo.Record{Topic: "every", Key: record.Key, Value: record.Value}
		if err := client.ProduceSync(r.t.Context(), written).FirstErr(); err != nil {
			r.t.Fatalf("%q: %v", record.Value, err)
		}
	}
}

// copyByKafka writes the first rows as a consumer gets them.
func (r *typeRig) copyByKafka(from int) {
	r.t.Helper()
	records := r.records("", len(r.rows))
	for i, record := range records {
		record.Value = bytes.Replace(record.Value, fmt.Appendf(nil, `{"id":%d,`, i), fmt.Appendf(nil, `{"id":%d,`, from+i), 1)
	}
	r.produce(records)
	r.wrote(from)
}

// restore puts a server with a restored backup in place of this one.
func (r *typeRig) restore() {
	r.t.Helper()
	dir := r.t.TempDir()
	backup, data := filepath.Join(dir, "backup"), filepath.Join(dir, "data")
	for _, args := range [][]string{{"backup", backup, "--url", r.url}, {"restore", backup, "--data", data}} {
		if out, errs, code := command(r.t, "", args...); code != 0 {
			r.t.Fatalf("kalam %s: exit code %d\n%s%s", args, code, out, errs)
		}
	}
	r.stop()
	r.served = start(r.t, testConfig(data))
}
