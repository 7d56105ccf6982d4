package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
)

type message struct {
	ID   int64  `json:"id"`
	Body string `json:"body"`
}

// describe writes an event as a test wants to read it.
func describe(t testing.TB, event Event) string {
	t.Helper()
	switch e := event.(type) {
	case *Initial:
		return fmt.Sprint("initial ", rowsOf[message](t, e.Data))
	case *Ready:
		return "ready"
	case *Insert:
		return fmt.Sprint(e.Rows[0].Transition, " ", rowsOf[message](t, e.Data))
	case *Update:
		return fmt.Sprint("update ", rowsOf[message](t, e.Old), " ", rowsOf[message](t, e.New))
	case *Delete:
		return fmt.Sprint(e.Rows[0].Transition, " ", rowsOf[message](t, e.Data))
	case *Reset:
		return "reset"
	}
	return ""
}

func TestLiveQuery(t *testing.T) {
	c := shared(t)
	table := newTable(t, c, "(id BIGINT PRIMARY KEY, room TEXT, body TEXT)")
	exec := func(sql string) {
		t.Helper()
		_, err := c.Exec(within(t), strings.ReplaceAll(sql, "TABLE", table))
		must(t, err)
	}
	exec("INSERT INTO TABLE VALUES (1, 'a', 'one'), (2, 'b', 'two')")
	steps := []struct{ change, want string }{
		{"", "initial [{1 one}]"},
		{"INSERT INTO TABLE VALUES (9007199254740993, 'a', 'three')", "ready"},
		{"UPDATE TABLE SET body = 'drei' WHERE id = 9007199254740993", "insert [{9007199254740993 three}]"},
		{"UPDATE TABLE SET room = 'a' WHERE id = 2", "update [{9007199254740993 three}] [{9007199254740993 drei}]"},
		{"UPDATE TABLE SET room = 'c' WHERE id = 1", "enter [{2 two}]"},
		{"DELETE FROM TABLE WHERE id = 2", "leave [{1 one}]"},
		{"", "delete [{2 two}]"},
	}
	sub := c.Subscribe(within(t), "SELECT id, body FROM "+table+" WHERE room = $1", Params("a"))
	for event, err := range sub.Events() {
		must(t, err)
		got := describe(t, event)
		if got == "" {
			continue // progress
		}
		if got != steps[0].want {
			t.Fatalf("got %s, want %s", got, steps[0].want)
		}
		if steps[0].change != "" {
			exec(steps[0].change)
		}
		if steps = steps[1:]; len(steps) == 0 {
			break
		}
	}
	if len(steps) > 0 {
		t.Errorf("the loop ended before %s", steps[0].want)
	}
}

// A loop that is left and entered again, and another subscription from the same position, go on
// behind the last event.
func TestLoopsGoOn(t *testing.T) {
	c := shared(t)
	table := newTable(t, c, "(id BIGINT PRIMARY KEY, body TEXT)")
	sub := c.Subscribe(within(t), "SELECT * FROM "+table)
	next := func(sub *Subscription) string {
		t.Helper()
		for event, err := range sub.Events() {
			must(t, err)
			if text := describe(t, event); text != "" {
				return text
			}
		}
		return "nothing"
	}
	if got := next(sub); got != "ready" {
		t.Fatalf("got %s", got)
	}
	for id := range 3 {
		_, err := c.Table(table).Insert(within(t), message{ID: int64(id)})
		must(t, err)
		other := c.Subscribe(within(t), "SELECT * FROM "+table, From(sub.Position()))
		want := fmt.Sprintf("insert [{%d }]", id)
		if got := next(sub); got != want {
			t.Errorf("the same subscription goes on with %s, want %s", got, want)
		}
		if got := next(other); got != "ready" {
			t.Errorf("another begins with %s", got)
		}
		if got := next(other); got != want {
			t.Errorf("another goes on with %s, want %s", got, want)
		}
	}
}

// A live query with a name goes on, for whoever asks next, where its reader has said that it is.
func TestNamedLiveQuery(t *testing.T) {
	c := shared(t)
	table := newTable(t, c, "(id BIGINT PRIMARY KEY, body TEXT)")
	read := func(want ...string) {
		t.Helper()
		sub := c.Subscribe(within(t), "SELECT * FROM "+table, Name(table))
		var got []string
		for event, err := range sub.Events() {
			must(t, err)
			if text := describe(t, event); text != "" {
				got = append(got, text)
			}
			if len(got) == 2 {
				must(t, sub.Acknowledge(within(t), sub.Position()))
			}
			if len(got) == len(want) {
				break
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	insert := func(id int64) {
		t.Helper()
		_, err := c.Table(table).Insert(within(t), message{ID: id})
		must(t, err)
	}
	insert(1)
	read("initial [{1 }]", "ready")
	insert(2)
	read("ready", "insert [{2 }]")
	insert(3)
	read("ready", "insert [{3 }]")
}

// While a loop takes its time, the server serves others, and keeps for the slow one what the
// connection does not hold.
func TestSlowLoop(t *testing.T) {
	c := shared(t)
	table := newTable(t, c, "(id BIGINT PRIMARY KEY, body TEXT) WITH (partitions = 1)")
	const batches, size = 20, 500
	read := func(pause func(), done chan<- error) {
		next := int64(0)
		for event, err := range c.Subscribe(within(t), "SELECT * FROM "+table).Events() {
			switch e := event.(type) {
			case nil:
				done <- err
				return
			case *Ready:
				done <- nil
				pause()
			case *Insert:
				for _, m := range rowsOf[message](t, e.Data) {
					if m.ID != next {
						done <- fmt.Errorf("row %d came, %d was due", m.ID, next)
						return
					}
					next++
				}
			}
			if next == batches*size {
				done <- nil
				return
			}
		}
	}
	slow, fast, wake := make(chan error, 2), make(chan error, 2), make(chan struct{})
	go read(func() { <-wake }, slow)
	go read(func() {}, fast)
	must(t, <-slow)
	must(t, <-fast)
	for batch := range batches {
		rows := make([]message, size)
		for i := range rows {
			rows[i] = message{ID: int64(batch*size + i), Body: strings.Repeat("x", 1000)}
		}
		_, err := c.Table(table).Insert(within(t), rows)
		must(t, err)
	}
	must(t, <-fast)
	close(wake)
	must(t, <-slow)
}

// However many live queries are open, there is room for other requests. A browser has six
// connections to a server.
func TestManyLiveQueries(t *testing.T) {
	c := shared(t)
	table := newTable(t, c, "(id BIGINT PRIMARY KEY, body TEXT)")
	const many = 12
	ready, told := make(chan struct{}, many), make(chan string, many)
	for range many {
		go func() {
			for event, err := range c.Subscribe(within(t), "SELECT * FROM "+table).Events() {
				switch event.(type) {
				case nil:
					told <- err.Error()
				case *Ready:
					ready <- struct{}{}
				case *Insert:
					told <- describe(t, event)
					return
				}
			}
		}()
	}
	for range many {
		<-ready
	}
	_, err := c.Table(table).Insert(within(t), message{ID: 1})
	must(t, err)
	for range many {
		if got := <-told; got != "insert [{1 }]" {
			t.Errorf("got %s", got)
		}
	}
}

func TestRefusedLiveQueries(t *testing.T) {
	c := shared(t)
	for sql, code := range map[string]string{
		"SELECT * FROM nowhere.nothing": "unknown_namespace",
		"SELEC":                         "syntax_error",
	} {
		var last error
		for _, last = range c.Subscribe(within(t), sql).Events() {
		}
		var refusal *Error
		if !errors.As(last, &refusal) || refusal.Code != code || refusal.SQLState == "" || refusal.Message == "" {
			t.Errorf("%s: got %v, want %s", sql, last, code)
		}
	}
}

// openLiveQueries counts those that the server holds resources for.
func openLiveQueries(t testing.TB, c *Client) string {
	t.Helper()
	response, err := c.send(within(t), &c.defaults, request{method: http.MethodGet, path: "/metrics"})
	must(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(t, err)
	for line := range strings.SplitSeq(string(text), "\n") {
		if n, ok := strings.CutPrefix(line, "kalam_subscribe_active "); ok {
			return n
		}
	}
	t.Fatal("the server has no metric of live queries")
	return ""
}

// However a loop ends, the server soon holds nothing for it.
func TestEndsFreeTheServer(t *testing.T) {
	c := newClient(t, newServer(t).url)
	table := newTable(t, c, "(id BIGINT PRIMARY KEY, body TEXT)")
	for name, end := range map[string]func(sub *Subscription, cancel func()) (leave bool, want error){
		"break":  func(*Subscription, func()) (bool, error) { return true, nil },
		"Close":  func(sub *Subscription, _ func()) (bool, error) { sub.Close(); return false, nil },
		"cancel": func(_ *Subscription, cancel func()) (bool, error) { cancel(); return false, context.Canceled },
		"Close from elsewhere": func(sub *Subscription, _ func()) (bool, error) {
			time.AfterFunc(10*time.Millisecond, sub.Close)
			return false, nil
		},
	} {
		ctx, cancel := context.WithCancel(within(t))
		sub := c.Subscribe(ctx, "SELECT * FROM "+table)
		var got, want error
		for event, err := range sub.Events() {
			got = err
			if _, ready := event.(*Ready); !ready {
				continue
			}
			if n := openLiveQueries(t, c); n != "1" {
				t.Errorf("%s: %s live queries are open", name, n)
			}
			var leave bool
			if leave, want = end(sub, cancel); leave {
				break
			}
		}
		cancel()
		if !errors.Is(got, want) {
			t.Errorf("%s: the loop ended with %v, want %v", name, got, want)
		}
		for openLiveQueries(t, c) != "0" && t.Context().Err() == nil {
			must(t, wait(within(t), time.Millisecond))
		}
	}
}

// What ALTER widens does not fit the columns that were announced: the client asks for the new ones.
func TestColumnsGrow(t *testing.T) {
	c := shared(t)
	table := newTable(t, c, "(id BIGINT PRIMARY KEY, n SMALLINT)")
	type row struct{ ID, N int64 }
	var got []row
	for event, err := range c.Subscribe(within(t), "SELECT * FROM "+table).Events() {
		must(t, err)
		switch e := event.(type) {
		case *Ready:
			_, err := c.Exec(within(t), fmt.Sprintf("INSERT INTO %[1]s VALUES (1, 1); ALTER TABLE %[1]s ALTER COLUMN n TYPE BIGINT; INSERT INTO %[1]s VALUES (2, 5000000000)", table))
			must(t, err)
		case *Insert:
			got = append(got, rowsOf[row](t, e.Data)...)
		}
		if len(got) == 2 {
			break
		}
	}
	if want := []row{{1, 1}, {2, 5_000_000_000}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// event writes a server-sent event.
func event(name, id, data string) string {
	return "event: " + name + "\nid: " + id + "\ndata: " + data + "\n\n"
}

const columns = `{"columns":[{"name":"id","type":"BIGINT"},{"name":"body","type":"TEXT"}]}`

// played is a server that answers the n-th subscription with the n-th body, and then breaks the
// connection.
func played(t testing.TB, bodies ...string) (c *Client, asked *[]wire.SubscribeRequest) {
	t.Helper()
	asked = new([]wire.SubscribeRequest)
	return newClient(t, "http://played", HTTPClient(&http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		var q wire.SubscribeRequest
		must(t, decodeBody(r, &q))
		*asked = append(*asked, q)
		if len(*asked) > len(bodies) {
			return nil, errors.New("no connection")
		}
		return answer(http.StatusOK, io.MultiReader(strings.NewReader(bodies[len(*asked)-1]), broken{})), nil
	})})), asked
}

type broken struct{}

func (broken) Read([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }

// Who loses the connection among the initial rows starts over, and says so. The server's own reset
// is not resumed from what lay before it.
func TestStartOver(t *testing.T) {
	row := event("row", "", `{"row":{"id":1,"body":"x"}}`)
	c, asked := played(t,
		event("subscribed", "", columns)+row,
		event("subscribed", "", columns)+row+event("ready", "1:5", "{}")+event("insert", "1:6", `{"row":{"id":2,"body":""},"transition":"insert"}`)+"event: ins",
		event("subscribed", "", columns)+event("reset", "", `{"reason":"too old"}`)+row,
		event("subscribed", "", columns)+row+event("ready", "1:9", "{}"),
	)
	var got []string
	for e, err := range c.Subscribe(within(t), "SELECT", Snapshot(false)).Events() {
		must(t, err)
		got = append(got, describe(t, e))
		if len(got) == 9 {
			break
		}
	}
	want := []string{"initial [{1 x}]", "reset", "initial [{1 x}]", "ready", "insert [{2 }]", "reset", "initial [{1 x}]", "reset", "initial [{1 x}]"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for i, want := range []struct {
		from     string
		snapshot bool // asked for, by leaving it away
	}{{"", false}, {"", false}, {"1:6", false}, {"", true}} {
		if q := (*asked)[i]; q.From != want.from || (q.Snapshot == nil) != want.snapshot {
			t.Errorf("request %d was %+v", i+1, q)
		}
	}
}

// The changes of an aggregate belong together, and to the position behind them: they are told when
// it has come, and once, also if the loop is left among them.
func TestChangesWithOnePosition(t *testing.T) {
	update := event("update", "", `{"old":{"id":1,"body":"x"},"new":{"id":1,"body":"y"},"old_index":0,"index":1}`)
	insert := event("insert", "", `{"row":{"id":2,"body":""},"transition":"insert","index":0}`)
	c, asked := played(t,
		event("subscribed", "", columns)+event("ready", "1:5", "{}")+update+insert,
		event("subscribed", "", columns)+event("ready", "1:5", "{}")+update+insert+event("progress", "1:7", "{}"),
		event("subscribed", "", columns)+event("ready", "1:7", "{}")+event("progress", "1:8", "{}"),
	)
	sub := c.Subscribe(within(t), "SELECT")
	var got []string
	for len(got) < 5 {
		for e, err := range sub.Events() {
			must(t, err)
			text := describe(t, e)
			if u, ok := e.(*Update); ok {
				text += fmt.Sprint(u.Rows[0].OldIndex, u.Rows[0].Index)
			}
			got = append(got, text+" "+sub.Position())
			break
		}
	}
	want := []string{"ready 1:5", "update [{1 x}] [{1 y}]0 1 1:5", "insert [{2 }] 1:5", " 1:7", " 1:8"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if from := (*asked)[2].From; from != "1:7" {
		t.Errorf("the last request is from %s", from)
	}
}

// The changes of a result belong to the position behind them: what was not closed by one is not
// told, and comes again.
func TestResultsAreToldAsAWhole(t *testing.T) {
	row := func(id int) string { return fmt.Sprintf(`{"row":{"id":%d,"body":""},"index":%d}`, id, id) }
	c, asked := played(t,
		event("subscribed", "", columns)+event("ready", "1:5", "{}")+event("insert", "", row(1))+event("insert", "", row(2)),
		event("subscribed", "", columns)+event("ready", "1:5", "{}")+event("insert", "", row(1))+event("delete", "", row(3))+event("progress", "1:8", "{}")+
			event("insert", "", row(4)),
		event("subscribed", "", columns)+event("ready", "1:8", "{}")+event("progress", "1:9", "{}"),
	)
	var got []string
	for e, err := range c.Subscribe(within(t), "SELECT").Events() {
		must(t, err)
		got = append(got, fmt.Sprintf("%T %s", e, describe(t, e)))
		if len(got) == 5 {
			break
		}
	}
	if want := []string{"*link.Ready ready", "*link.Insert  [{1 }]", "*link.Delete  [{3 }]", "*link.Progress ", "*link.Progress "}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for i, want := range []string{"", "1:5", "1:8"} {
		if from := (*asked)[i].From; from != want {
			t.Errorf("request %d goes on behind %q, not %q", i+1, from, want)
		}
	}
}

// Messages are what the server has sent, each once, over lost connections too.
func TestMessages(t *testing.T) {
	row := `{"row":{"id":1,"body":"x"}}`
	c, asked := played(t,
		event("subscribed", "", columns)+event("row", "", row)+event("ready", "1:5", `{"position":"1:5"}`)+event("insert", "1:6", row)+event("delete", "", row),
		event("subscribed", "", columns)+event("ready", "1:6", `{"position":"1:6"}`)+event("delete", "", row)+event("insert", "", row)+
			event("progress", "1:8", `{"position":"1:8"}`)+event("reset", "", `{"reason":"too old"}`),
		event("subscribed", "", columns)+event("row", "", row)+event("error", "", `{"error":{"code":"forbidden","message":"no"}}`),
	)
	var got []string
	var last error
	for m, err := range c.Subscribe(within(t), "SELECT").Messages() {
		if last = err; err == nil {
			got = append(got, m.Event+" "+m.Position+" "+string(m.Data))
		}
	}
	want := []string{
		"subscribed  " + columns, "row  " + row, `ready 1:5 {"position":"1:5"}`, "insert 1:6 " + row,
		"subscribed  " + columns, "delete  " + row, "insert  " + row, `progress 1:8 {"position":"1:8"}`, `reset  {"reason":"too old"}`,
		"subscribed  " + columns, "row  " + row,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if refusal, ok := errors.AsType[*Error](last); !ok || refusal.Code != "forbidden" {
		t.Errorf("the loop ended with %v", last)
	}
	for i, want := range []string{"", "1:6", ""} {
		if from := (*asked)[i].From; from != want {
			t.Errorf("request %d goes on behind %q, not %q", i+1, from, want)
		}
	}
}

// A server that accepts connections and says nothing any more, not even that it lives, is left.
func TestSilentServer(t *testing.T) {
	connections := 0
	c := newClient(t, "http://silent", HTTPClient(&http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		connections++
		if connections == 1 {
			<-r.Context().Done()
			return nil, r.Context().Err()
		}
		in, out := io.Pipe()
		context.AfterFunc(r.Context(), func() { out.CloseWithError(r.Context().Err()) })
		go fmt.Fprint(out, event("subscribed", "", columns), event("ready", "1:5", "{}"))
		return answer(http.StatusOK, in), nil
	})}))
	c.defaults.silence = 10 * time.Millisecond
	sub := c.Subscribe(within(t), "SELECT")
	sub.settings.onRetry = func(err error) {
		if !errors.Is(err, errSilent) {
			t.Errorf("the connection was left because of %v", err)
		}
		if connections == 3 {
			sub.Close()
		}
	}
	for _, err := range sub.Events() {
		must(t, err)
	}
	if connections != 3 {
		t.Errorf("%d connections were made", connections)
	}
}

func TestLiveQueryInPostgresDialect(t *testing.T) {
	c := shared(t)
	table := newTable(t, c, "(id BIGINT PRIMARY KEY)")
	_, err := c.Exec(within(t), "INSERT INTO "+table+" VALUES (7)")
	must(t, err)
	var got string
	for event, err := range c.Subscribe(within(t), "SELECT id, (id / 2)::text AS body FROM "+table, Dialect("postgres")).Events() {
		must(t, err)
		if got = describe(t, event); got != "" {
			break
		}
	}
	if want := "initial [{7 3}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
