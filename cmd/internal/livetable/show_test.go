package livetable

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"testing"
	"time"

	"golang.org/x/term"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/tty"
)

// shown is a live table in a terminal, which a test gives events.
type shown struct {
	t        *testing.T
	terminal *tty.Terminal
	clock    *clock.Manual // marks stay until the test moves it
	events   chan told
	stop     context.CancelFunc
	ended    chan error
}

func show(t *testing.T, columns, rows int) *shown {
	t.Helper()
	terminal, err := tty.Open(columns, rows)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(terminal.Close)
	ctx, cancel := context.WithCancel(t.Context())
	s := &shown{t: t, terminal: terminal, clock: clock.NewManual(time.Now()), events: make(chan told), stop: cancel, ended: make(chan error, 1)}
	size := func() (int, int) {
		columns, rows, err := term.GetSize(int(terminal.Program.Fd()))
		if err != nil {
			t.Error(err)
		}
		return columns, rows
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.ended <- showWithClock(ctx, s.clock, s.source, terminal.Program, size)
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	return s
}

func (s *shown) source(ctx context.Context) iter.Seq2[wire.LiveEvent, error] {
	return func(yield func(wire.LiveEvent, error) bool) {
		for {
			select {
			case e := <-s.events:
				if !yield(e.event, e.err) || e.err != nil {
					return
				}
			case <-ctx.Done():
				yield(wire.LiveEvent{}, ctx.Err())
				return
			}
		}
	}
}

// tell sends events, each as "name position data", with - for no position.
func (s *shown) tell(events ...string) {
	s.t.Helper()
	for _, e := range events {
		parts := strings.SplitN(e, " ", 3)
		event := wire.LiveEvent{Event: parts[0], Position: strings.TrimPrefix(parts[1], "-"), Data: []byte(parts[2])}
		select {
		case s.events <- told{event: event}:
		case err := <-s.ended:
			s.t.Fatalf("the table has ended before %s: %v", e, err)
		}
	}
}

// until waits until the window shows a text, in which lines begin at the first sign that is no tab.
func (s *shown) until(want string) {
	s.t.Helper()
	want = strings.TrimSpace(strings.ReplaceAll(want, "\t", ""))
	late := time.After(time.Minute)
	for {
		got, news := s.terminal.Screen()
		if got == want {
			return
		}
		select {
		case <-news:
		case <-late:
			s.t.Fatalf("the window shows\n%s\nwant\n%s", got, want)
		}
	}
}

// end ends the table as Ctrl-C does.
func (s *shown) end() {
	s.t.Helper()
	s.stop()
	if err := <-s.ended; err != nil {
		s.t.Error(err)
	}
}

const messages = `subscribed - {"columns":[{"name":"id","type":"BIGINT"},{"name":"body","type":"TEXT"}]}`

func TestRowsEnterChangeAndLeave(t *testing.T) {
	t.Setenv("NO_COLOR", "")
	s := show(t, 40, 10)
	s.tell(messages, `row - {"row":{"id":1,"body":"hello"}}`, `row - {"row":{"id":10,"body":null}}`, `ready 1:7 {}`)
	s.until(`
		┌────┬───────┐
		│ <bold>id</> │ <bold>body </> │
		├────┼───────┤
		│  1 │ hello │
		│ 10 │ NULL  │
		└────┴───────┘
		2 rows, live; Ctrl-C ends`)
	s.tell(`update 1:8 {"old":{"id":1,"body":"hello"},"new":{"id":1,"body":"ho"}}`,
		`delete 1:9 {"row":{"id":10,"body":null}}`, `insert 1:10 {"row":{"id":2,"body":"hi"}}`)
	s.until(`
		┌────┬──────┐
		│ <bold>id</> │ <bold>body</> │
		├────┼──────┤
		│ <yellow> 1</> │ <yellow>ho  </> │
		│ <green> 2</> │ <green>hi  </> │
		└────┴──────┘
		2 rows, live; Ctrl-C ends`)
	const after = `
		┌────┬──────┐
		│ <bold>id</> │ <bold>body</> │
		├────┼──────┤
		│  1 │ ho   │
		│  2 │ hi   │
		└────┴──────┘
		`
	s.clock.Move(fresh)
	s.until(after + `2 rows, live; Ctrl-C ends`) // the colours go by themselves
	s.tell(`lost - {"message":"connection refused"}`)
	s.until(after + `no connection, trying again: connectio…`)
	s.tell(`progress 1:11 {}`)
	s.until(after + `2 rows, live; Ctrl-C ends`)
	s.end()
	s.until(after + `(2 rows)`)
}

func TestWithoutColoursSignsMarkRows(t *testing.T) {
	t.Setenv("NO_COLOR", "1")
	s := show(t, 40, 10)
	s.tell(messages, `row - {"row":{"id":1,"body":"a"}}`, `ready 1:7 {}`, `insert 1:8 {"row":{"id":2,"body":"b"}}`,
		`update 1:9 {"old":{"id":1,"body":"a"},"new":{"id":1,"body":"c"}}`)
	s.until(`
		┌────┬──────┐
		│ id │ body │
		├────┼──────┤
		~  1 │ c    │
		+  2 │ b    │
		└────┴──────┘
		2 rows, live; Ctrl-C ends`)
	s.end()
}

// The changes of a result are drawn when its position has come, in the places that they name.
func TestRowsOfAnOrder(t *testing.T) {
	t.Setenv("NO_COLOR", "1")
	s := show(t, 40, 10)
	s.tell(`subscribed - {"columns":[{"name":"n","type":"INTEGER"}]}`,
		`row - {"row":{"n":9},"index":0}`, `row - {"row":{"n":7},"index":1}`, `row - {"row":{"n":7},"index":2}`, `ready 1:7 {}`,
		`delete - {"row":{"n":7},"index":2}`, `insert - {"row":{"n":8},"index":1}`,
		`update - {"old":{"n":7},"new":{"n":10},"old_index":2,"index":0}`, `progress 1:8 {}`)
	s.until(`
		┌────┐
		│  n │
		├────┤
		~ 10 │
		│  9 │
		+  8 │
		└────┘
		3 rows, live; Ctrl-C ends`)
	s.tell(`reset - {"reason":"too late"}`, `row - {"row":{"n":1},"index":0}`, `ready 1:9 {}`)
	s.until(`
		┌───┐
		│ n │
		├───┤
		│ 1 │
		└───┘
		1 row, live; Ctrl-C ends`)

	s.events <- told{event: wire.LiveEvent{Event: "delete", Data: []byte(`{"row":{"n":1},"index":3}`)}}
	if err := <-s.ended; !errors.Is(err, errPlace) {
		t.Errorf("ended with %v", err)
	}
}

func TestTheTableFitsTheWindow(t *testing.T) {
	t.Setenv("NO_COLOR", "1")
	s := show(t, 30, 8)
	s.tell(`subscribed - {"columns":[{"name":"id","type":"BIGINT"},{"name":"a","type":"TEXT"},{"name":"b","type":"TEXT"}]}`)
	for i := range 20 {
		s.tell(fmt.Sprintf(`row - {"row":{"id":%d,"a":"a long text that is cut","b":"%d"}}`, i, i))
	}
	s.tell(`ready 1:7 {}`)
	s.until(`
		┌────┬──────────────────┬────┐
		│ id │ a                │ b  │
		├────┼──────────────────┼────┤
		│ 17 │ a long text tha… │ 17 │
		│ 18 │ a long text tha… │ 18 │
		│ 19 │ a long text tha… │ 19 │
		└────┴──────────────────┴────┘
		20 rows, 17 not shown, live;…`)
	s.tell(`update 1:8 {"old":{"id":3,"a":"a long text that is cut","b":"3"},"new":{"id":3,"a":"","b":""}}`) // becomes visible
	if err := s.terminal.Resize(12, 7); err != nil {
		t.Fatal(err)
	}
	s.until(`
		┌────┐
		│ id │
		├────┤
		│ 19 │
		~  3 │
		└────┘
		20 rows, 1…`)
	s.end()
}

// Of a table that is too large to be kept rows are counted, and those that change are seen.
func TestMoreRowsThanAreKept(t *testing.T) {
	t.Setenv("NO_COLOR", "1")
	s := show(t, 60, 6)
	s.tell(`subscribed - {"columns":[{"name":"n","type":"INTEGER"}]}`)
	for i := range 2 * maxKept {
		s.tell(fmt.Sprintf(`row - {"row":{"n":%d}}`, i))
	}
	s.tell(`ready 1:7 {}`, `delete 1:8 {"row":{"n":3}}`, fmt.Sprintf(`delete 1:9 {"row":{"n":%d}}`, 2*maxKept-1), `update 1:9 {"old":{"n":4},"new":{"n":-4}}`)
	s.until(`
		┌────┐
		│  n │
		├────┤
		~ -4 │
		└────┘
		19998 rows, 19997 not shown, live; Ctrl-C ends`)
	s.end()
}

// What a terminal would obey is shown as text, and borders stand below each other beside wide
// characters.
func TestTextsOfUsersStayTexts(t *testing.T) {
	t.Setenv("NO_COLOR", "1")
	s := show(t, 60, 10)
	s.tell(`subscribed - {"columns":[{"name":"a\u001b[2J","type":"TEXT"},{"name":"b","type":"JSON"}]}`,
		`row - {"row":{"a":"\u001b]0;x\u0007\r\n\u009b1m\u202e","b":{"c":"\u001b"}}}`, `row - {"row":{"a":"数据库","b":[1]}}`, `ready 1:7 {}`)
	s.until(`
		┌────────────────────────────────────┬────────────────┐
		│ a\u001b[2J                         │ b              │
		├────────────────────────────────────┼────────────────┤
		│ \u001b]0;x\u0007\r\n\u009b1m\u202e │ {"c":"\u001b"} │
		│ 数据库                             │ [1]            │
		└────────────────────────────────────┴────────────────┘
		2 rows, live; Ctrl-C ends`)
	s.end()
}

// A query that ends before anything was drawn leaves its rows all the same.
func TestAShortQuery(t *testing.T) {
	t.Setenv("NO_COLOR", "1")
	terminal, err := tty.Open(40, 10)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	source := func(context.Context) iter.Seq2[wire.LiveEvent, error] {
		return func(yield func(wire.LiveEvent, error) bool) {
			_ = yield(wire.LiveEvent{Event: "subscribed", Data: []byte(`{"columns":[{"name":"n","type":"INTEGER"}]}`)}, nil) &&
				yield(wire.LiveEvent{Event: "row", Data: []byte(`{"row":{"n":7}}`)}, nil)
		}
	}
	if err := Show(t.Context(), source, terminal.Program, func() (int, int) { return 0, 0 }); err != nil {
		t.Error(err)
	}
	s := shown{t: t, terminal: terminal}
	s.until(`
		┌───┐
		│ n │
		├───┤
		│ 7 │
		└───┘
		(1 row)`)
}

func TestTheErrorOfAQueryEndsTheTable(t *testing.T) {
	s := show(t, 40, 10)
	refused := errors.New("there is no such table")
	s.events <- told{err: refused}
	if err := <-s.ended; !errors.Is(err, refused) {
		t.Errorf("ended with %v", err)
	}
	s.until(``)
}
