package link_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"kalamlog.dev/kalam/link"
)

// Message is a row of app.messages.
type Message struct {
	ID   int64  `json:"id"`
	Room string `json:"room"`
	Body string `json:"body"`
}

func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	client, err := link.New(os.Getenv("KALAM_URL")) // http://127.0.0.1:2900
	if err != nil {
		fmt.Println(err)
		return
	}
	_, err = client.Exec(ctx, "CREATE SCHEMA app; CREATE TABLE app.messages (id BIGINT PRIMARY KEY, room TEXT, body TEXT)")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Exec(ctx, "DROP SCHEMA app CASCADE")
	messages := client.Table("app.messages")
	if _, err := messages.Insert(ctx, []Message{{1, "lobby", "hello"}, {2, "kitchen", "tea?"}}); err != nil {
		fmt.Println(err)
		return
	}

	for event, err := range client.Subscribe(ctx, "SELECT * FROM app.messages WHERE room = $1", link.Params("lobby")).Events() {
		if err != nil {
			fmt.Println(err)
			return
		}
		switch e := event.(type) {
		case *link.Initial:
			rows, _ := link.Rows[Message](e.Data)
			fmt.Println("there is", rows)
		case *link.Ready: // from now on come changes
			if _, err := messages.Insert(ctx, Message{3, "lobby", "anyone here?"}); err != nil {
				fmt.Println(err)
			}
		case *link.Insert:
			rows, _ := link.Rows[Message](e.Data)
			fmt.Println("new is", rows)
			return // leaving the loop ends the live query
		}
	}
	// Output:
	// there is [{1 lobby hello}]
	// new is [{3 lobby anyone here?}]
}

func ExampleTable_Read() {
	ctx := context.Background()
	client, err := link.New(os.Getenv("KALAM_URL"))
	if err != nil {
		fmt.Println(err)
		return
	}
	if _, err := client.Exec(ctx, "CREATE TABLE counters (name TEXT PRIMARY KEY, n BIGINT); INSERT INTO counters VALUES ('visits', 41)"); err != nil {
		fmt.Println(err)
		return
	}
	defer client.Exec(ctx, "DROP TABLE counters")
	var counter struct {
		Name    string
		N       int
		Version uint64 `json:"_version"`
	}
	counters := client.Table("counters")
	if found, err := counters.Read(ctx, "visits", &counter); err != nil || !found {
		fmt.Println(found, err)
		return
	}
	counter.N++
	if _, err := counters.Patch(ctx, counter); err != nil { // fails if somebody else was faster
		fmt.Println(err)
		return
	}
	fmt.Println(counter.N)
	// Output: 42
}

func ExampleClient_Query() {
	client, err := link.New(os.Getenv("KALAM_URL"))
	if err != nil {
		fmt.Println(err)
		return
	}
	type Square struct{ N, Squared int64 }
	query := client.Query(context.Background(), "SELECT range AS n, range * range AS squared FROM range($1)", link.Params(4))
	for square, err := range link.Each[Square](query) {
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println(square.N, square.Squared)
	}
	// Output:
	// 0 0
	// 1 1
	// 2 4
	// 3 9
}

func ExampleError() {
	client, err := link.New(os.Getenv("KALAM_URL"))
	if err != nil {
		fmt.Println(err)
		return
	}
	_, err = client.Exec(context.Background(), "SELECT * FROM nowhere")
	if refusal, ok := errors.AsType[*link.Error](err); ok {
		fmt.Println(refusal.Code, refusal.SQLState)
	}
	// Output: unknown_table 42P01
}

func ExampleEventTable_Writer() {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	client, err := link.New(os.Getenv("KALAM_URL"))
	if err != nil {
		fmt.Println(err)
		return
	}
	_, err = client.Exec(ctx, `CREATE TABLE answers (stream TEXT, version BIGINT, text TEXT,
		PRIMARY KEY (stream, version)) WITH (type = 'events')`)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Exec(ctx, "DROP TABLE answers")

	w, err := client.EventTable("answers").Writer("answer-1", link.AnyVersion)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer w.Abort()
	for _, text := range []string{"Hello", ", ", "world"} {
		if err := w.Append(ctx, map[string]string{"text": text}); err != nil {
			fmt.Println(err)
			return
		}
	}
	err = w.Close(ctx)
	fmt.Println(w.Stored(), err)
	// Output: 3 <nil>
}
