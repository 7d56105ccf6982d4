package link

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestCallWithLostReply(t *testing.T) {
	t.Parallel()
	root, ctx, lost := shared(t), within(t), false
	name := newTable(t, root, "(id SERIAL PRIMARY KEY, n INT, b BLOB)")
	_, err := root.Exec(ctx, "CREATE FUNCTION add_blob(n int, b bytea, OUT id int, OUT size int) LANGUAGE sql AS $$"+
		"INSERT INTO "+strings.TrimPrefix(name, "default.")+" (n, b) VALUES (n, b) RETURNING id, n * length(b) $$")
	must(t, err)
	defer root.Exec(ctx, "DROP FUNCTION add_blob")
	c := shared(t, HTTPClient(&http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		response, err := root.defaults.client.Transport.RoundTrip(r)
		if lost = !lost; err == nil && lost {
			return nil, errors.Join(io.ErrUnexpectedEOF, response.Body.Close())
		}
		return response, err
	})}))
	for _, want := range []string{"[[1 6]]", "[[2 6]]"} {
		r, err := c.Call(ctx, "add_blob", Args{"b": []byte{0, 255}}, Params(3))
		if got := fmt.Sprintf("%s", r.Rows); err != nil || got != want {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
}
