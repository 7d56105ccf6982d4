package link

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestWrites(t *testing.T) {
	c := shared(t, ReadOwnWrites())
	table := c.Table(newTable(t, c, "(id BIGINT PRIMARY KEY, body TEXT DEFAULT 'none', n INTEGER, sent TIMESTAMPTZ, day DATE)"))
	at := time.Date(2026, 12, 17, 12, 0, 0, 123456000, time.UTC)
	type row struct {
		ID   int64     `json:"id"`
		Body string    `json:"body,omitempty"`
		N    *int      `json:"n"`
		Sent time.Time `json:"sent"`
	}
	reply, err := table.Insert(within(t), []row{{ID: 9007199254740993, Sent: at}, {ID: 2, Body: "two", Sent: at}})
	if err != nil || reply.RowCount != 2 || reply.Position == "" {
		t.Fatalf("insert: %+v, %v", reply, err)
	}
	_, err = table.Patch(within(t), map[string]any{"id": 2, "n": 5})
	must(t, err)
	_, err = table.Upsert(within(t), []row{{ID: 3, Sent: at}, {ID: 4, Sent: at}})
	must(t, err)
	_, err = table.Delete(within(t), []map[string]any{{"id": 3}, {"id": 4}})
	must(t, err)
	got, err := Collect(Each[row](c.Query(within(t), "SELECT * FROM "+table.name+" WHERE sent = $1 ORDER BY id", Params(at))))
	must(t, err)
	five := 5
	if len(got) != 2 || got[0].Body != "two" || *got[0].N != five || got[1].ID != 9007199254740993 || got[1].Body != "none" || got[1].N != nil || !got[1].Sent.Equal(at) {
		t.Errorf("got %+v", got)
	}
	_, err = table.Insert(within(t), row{ID: 2})
	var refusal *Error
	if !errors.As(err, &refusal) || refusal.Code != "duplicate_key" || refusal.Status != http.StatusConflict || refusal.SQLState != "23505" || refusal.Conflict == nil {
		t.Errorf("a second row with the same key: %v", err)
	}
}

// A struct without tags is written as it is read: its fields have the names of the columns but for
// upper and lower case.
func TestStructsWithoutTags(t *testing.T) {
	c := shared(t, ReadOwnWrites())
	table := newTable(t, c, `(id BIGINT PRIMARY KEY, body TEXT, "SentBy" TEXT)`)
	type row struct {
		ID     int64
		Body   string
		SentBy string
	}
	want := row{1, "one", "Ann"}
	_, err := c.Table(table).Insert(within(t), []row{want})
	must(t, err)
	got, err := Collect(Each[row](c.Query(within(t), "SELECT * FROM "+table)))
	if err != nil || len(got) != 1 || got[0] != want {
		t.Errorf("got %+v, %v", got, err)
	}
}

// A struct whose fields are a DATE and floats without a number in JSON is written as it is read.
func TestDatesAndSpecialFloats(t *testing.T) {
	c := shared(t, ReadOwnWrites())
	table := c.Table(newTable(t, c, `(id BIGINT PRIMARY KEY, day DATE, d DOUBLE, r REAL, l DOUBLE[], note TEXT DEFAULT 'none', sent TIMESTAMPTZ, m DECIMAL(5,2))`))
	type Measured struct {
		D *float64
		R float32
	}
	type row struct {
		ID  int64
		Day time.Time `json:"day"`
		Measured
		L    []float64
		Note string    `json:"note,omitempty"`
		Sent time.Time `json:"sent,omitzero"`
		M    big.Float `json:"m"`
	}
	day := time.Date(2026, 1, 31, 0, 0, 0, 0, time.UTC)
	infinity, nan := math.Inf(1), float32(math.NaN())
	rows := []row{
		{ID: 1, Day: day, Measured: Measured{&infinity, nan}, L: []float64{math.Inf(-1), 1.5}, M: *big.NewFloat(0.5)},
		{ID: 2, Day: day.In(time.FixedZone("", -3600)).Add(time.Hour)},
	}
	_, err := table.Insert(within(t), rows)
	must(t, err)
	_, err = table.Insert(within(t), map[string]any{"id": 3, "day": day, "d": math.Inf(-1), "l": nil})
	must(t, err)
	_, err = c.Exec(within(t), "INSERT INTO "+table.name+" (id, day, d) VALUES (4, $1, $2)", Params(day, math.NaN()))
	must(t, err)
	results, err := c.Exec(within(t), "SELECT * FROM "+table.name+" ORDER BY id")
	must(t, err)
	got, err := json.Marshal(results[0].Rows)
	must(t, err)
	want := `[[1,"2026-01-31","Infinity","NaN",["-Infinity",1.5],"none",null,"0.50"],[2,"2026-01-31",null,0,null,"none",null,"0.00"],` +
		`[3,"2026-01-31","-Infinity",null,null,"none",null,null],[4,"2026-01-31","NaN",null,null,"none",null,null]]`
	if string(got) != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	for name, value := range map[string]any{"a time of day": map[string]any{"id": 5, "day": day.Add(time.Second)}, "unsupported value": map[string]any{"id": 5, "d": Measured{R: nan}}} {
		if _, err := table.Insert(within(t), value); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("got %v, want %q", err, name)
		}
	}
}

func TestExec(t *testing.T) {
	c := shared(t)
	table := newTable(t, c, "(id BIGINT PRIMARY KEY)")
	results, err := c.Exec(within(t), "INSERT INTO "+table+" VALUES ($1) RETURNING id; SELECT count(*) FROM "+table+"; SELECT nonsense", Params(int64(9007199254740993)))
	var refusal *Error
	if !errors.As(err, &refusal) || refusal.Statement != 3 || refusal.Code != "unknown_column" {
		t.Errorf("the third statement: %v", err)
	}
	if len(results) != 2 || string(results[0].Rows[0][0]) != "9007199254740993" || string(results[1].Rows[0][0]) != "1" {
		t.Errorf("the others: %+v", results)
	}
}

func TestQueryWithoutRows(t *testing.T) {
	batches, err := Collect(shared(t).Query(within(t), "SELECT 1 AS one WHERE false"))
	if err != nil || len(batches) != 1 || batches[0].NumRows() != 0 || batches[0].ColumnName(0) != "one" {
		t.Errorf("got %v, %v", batches, err)
	}
}

// A large result comes in batches. Who leaves the loop does not wait for the rest.
func TestQueryStreams(t *testing.T) {
	c := shared(t)
	const rows = 200_000
	count := int64(0)
	for batch, err := range c.Query(within(t), fmt.Sprintf("SELECT range AS n FROM range(%d)", rows)) {
		must(t, err)
		if first := rowsOf[int64](t, batch)[0]; first != count {
			t.Fatalf("a batch begins with %d, want %d", first, count)
		}
		count += batch.NumRows()
	}
	if count != rows {
		t.Errorf("%d rows of %d", count, rows)
	}
	for _, err := range c.Query(within(t), "SELECT range AS n FROM range(10000000000)") {
		must(t, err)
		break
	}
}

// TestEncodedRows sends rows that are JSON already, in each form that the server takes.
func TestEncodedRows(t *testing.T) {
	c := shared(t)
	table := c.Table(newTable(t, c, "(id BIGINT PRIMARY KEY)"))
	for rows, want := range map[string]int64{`{"id":1}`: 1, `[{"id":2},{"id":3}]`: 2, "{\"id\":4}\n{\"id\":5}\n{\"id\":6}\n": 3} {
		if reply, err := table.Insert(within(t), json.RawMessage(rows)); err != nil || reply.RowCount != want {
			t.Errorf("%s: %+v, %v", rows, reply, err)
		}
	}
	if _, err := table.Insert(within(t), json.RawMessage(`{"id":`)); err == nil {
		t.Error("half a row was taken")
	}
}

// A write whose answers are lost is sent again, and applied once.
func TestLostAnswers(t *testing.T) {
	server, err := url.Parse(os.Getenv("KALAM_URL"))
	must(t, err)
	network, err := newTransport(server, new(settings))
	must(t, err)
	var lost int
	c := shared(t, HTTPClient(&http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		response, err := network.RoundTrip(r)
		if err != nil || !strings.Contains(r.URL.Path, "rows") && r.Header.Get("Lose") == "" || lost%3 == 2 {
			lost++
			return response, err
		}
		lost++
		response.Body.Close()
		if lost%3 == 1 {
			return nil, errors.New("the connection broke before the answer")
		}
		response.Body = io.NopCloser(io.MultiReader(strings.NewReader(`{"row_`), broken{}))
		return response, nil
	})}))
	table := newTable(t, c, "(id BIGINT PRIMARY KEY, n INTEGER)")
	lost = 0
	reply, err := c.Table(table).Insert(within(t), map[string]int{"id": 1, "n": 0})
	if err != nil || reply.RowCount != 1 || lost != 3 {
		t.Errorf("insert: %+v, %v after %d attempts", reply, err, lost)
	}
	lost = 0
	results, err := c.Exec(within(t), "UPDATE "+table+" SET n = n + 1", Header("Lose", "yes"))
	if err != nil || results[0].RowCount != 1 || lost != 3 {
		t.Errorf("update: %+v, %v after %d attempts", results, err, lost)
	}
	n, err := Collect(Each[int](c.Query(within(t), "SELECT n FROM "+table)))
	if err != nil || len(n) != 1 || n[0] != 1 {
		t.Errorf("n is %v, %v", n, err)
	}
}

// A program that repeats a write with its own key gets the first answer; without a key a request is
// sent once.
func TestIdempotencyKeys(t *testing.T) {
	c := shared(t)
	table := c.Table(newTable(t, c, "(id BIGINT PRIMARY KEY)"))
	first, err := table.Insert(within(t), map[string]int{"id": 1}, IdempotencyKey("mine "+table.name))
	must(t, err)
	again, err := table.Insert(within(t), map[string]int{"id": 1}, IdempotencyKey("mine "+table.name))
	if err != nil || again.Position != first.Position {
		t.Errorf("got %+v, %v, the first was %+v", again, err, first)
	}
	sent := 0
	c = newClient(t, "http://nowhere", HTTPClient(&http.Client{Transport: roundTrip(func(*http.Request) (*http.Response, error) {
		sent++
		return nil, errors.New("no connection")
	})}))
	if _, err := c.Table("t").Insert(within(t), struct{}{}, IdempotencyKey("")); err == nil || sent != 1 {
		t.Errorf("sent %d times, %v", sent, err)
	}
}

// What will not pass is not tried again; what may is until patience ends.
func TestPatience(t *testing.T) {
	for status, again := range map[int]bool{400: false, 404: false, 500: false, 502: true, 503: true, 429: true} {
		sent := 0
		c := newClient(t, "http://proxy", Patience(time.Millisecond), HTTPClient(&http.Client{Transport: roundTrip(func(*http.Request) (*http.Response, error) {
			sent++
			return answer(status, strings.NewReader("<html>")), nil
		})}))
		retries := 0
		_, err := c.Exec(within(t), "SELECT 1", OnRetry(func(error) { retries++ }))
		var refusal *Error
		if !errors.As(err, &refusal) || refusal.Status != status || refusal.Code != "http_status" || !strings.Contains(refusal.Hint, "may have been applied") {
			t.Errorf("%d: got %v", status, err)
		}
		if (retries > 0) != again {
			t.Errorf("%d: sent %d times, %d retries", status, sent, retries)
		}
	}
}

// Who sends too much waits as long as the server asks, for requests and live queries. In a
// browser, a live query takes three requests, which this limit never allows in a row.
func TestRateLimited(t *testing.T) {
	suite.Long(t)
	root := shared(t)
	name := newTable(t, root, "(id BIGINT PRIMARY KEY)")
	user := "busy" + strings.ToLower(rand.Text())
	_, err := root.Exec(within(t), "CREATE USER "+user+" PASSWORD 'secret' WITH (requests = 1); GRANT SELECT, SUBSCRIBE ON "+name+" TO "+user)
	must(t, err)
	var refused atomic.Int32
	c := newClient(t, strings.Replace(root.address, "://", "://"+user+":secret@", 1), OnRetry(func(err error) {
		var refusal *Error
		if errors.As(err, &refusal) && refusal.Code == "rate_limited" && refusal.RetryAfter > 0 && refusal.RetryAfter <= time.Second {
			refused.Add(1)
		} else {
			t.Errorf("tried again because of %v", err)
		}
	}))
	// A busy machine can keep the requests below the rate for a while.
	deadline := time.Now().Add(time.Minute)
	for i := 0; i == 0 || refused.Load() == 0 && time.Now().Before(deadline); i++ {
		_, err := c.Exec(within(t), "SELECT 1")
		must(t, err)
		live := c.Subscribe(within(t), "SELECT * FROM "+name)
		for e, err := range live.Events() {
			must(t, err)
			if _, ready := e.(*Ready); ready {
				break
			}
		}
		live.Close()
	}
	if refused.Load() == 0 {
		t.Error("nothing was refused")
	}
}

func TestBadOptions(t *testing.T) {
	for _, address := range []string{"", "127.0.0.1:2900", "ftp://x", "http://"} {
		if c, err := New(address); err == nil {
			t.Errorf("New(%q) gives a client of %s", address, c.address)
		}
	}
	_, err := New("http://x", LastRows(5), Backoff(2, 1))
	if err == nil || !strings.Contains(err.Error(), "LastRows is not an option of a client") || !strings.Contains(err.Error(), "not a range") {
		t.Errorf("got %v", err)
	}
	c := newClient(t, "http://x")
	for _, err := range c.Subscribe(t.Context(), "SELECT 1", Params(make(chan int))).Events() {
		if err == nil || !strings.Contains(err.Error(), "$1") {
			t.Errorf("got %v", err)
		}
	}
	if _, err := c.Exec(t.Context(), "SELECT $1", Params([]byte("x"))); err == nil || !strings.Contains(err.Error(), "from_base64") {
		t.Errorf("got %v", err)
	}
}

func TestHealth(t *testing.T) {
	must(t, shared(t).Health(within(t)))
	c := newClient(t, "http://draining", HTTPClient(&http.Client{Transport: roundTrip(func(*http.Request) (*http.Response, error) {
		return answer(http.StatusServiceUnavailable, strings.NewReader(`{"status":"draining"}`)), nil
	})}))
	if err := c.Health(within(t)); err == nil {
		t.Error("a server that drains is said to be healthy")
	}
}

func TestFrontier(t *testing.T) {
	var f frontier
	for _, p := range []string{"0", "1:5", "2:7,10:3", "1:4", "2:8.3"} {
		f.add(p)
	}
	if got := f.String(); got != "1:5,2:8,10:3" {
		t.Errorf("got %s", got)
	}
}
