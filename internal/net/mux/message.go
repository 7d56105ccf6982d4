package mux

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/internal/net/http1"
)

// largestBody is the longest body of a write that goes on the WebSocket. Larger ones would hold up the
// others.
const largestBody = 32 << 10

// message returns what asks for the same as r on a WebSocket, without the id; nil if r is for another
// transport. root is the path of the server.
func message(r *http1.Request, root string) []byte {
	target, query, _ := strings.Cut(r.Target, "?")
	path, ok := strings.CutPrefix(target, root+"/v1/tables/")
	if !ok {
		return nil
	}
	namespace, path, _ := strings.Cut(path, "/")
	table, path, _ := strings.Cut(path, "/rows")
	m := make([]byte, 0, len(r.Target)+len(r.IdempotencyKey)+len(r.Body)+128)
	switch {
	case r.Method == http.MethodPost && path == "" && len(r.Body) > 0 && len(r.Body) <= largestBody && gjson.ValidBytes(r.Body):
		m = append(m, `{"type":"rows"`...)
	case r.Method == http.MethodGet && len(path) > 1 && path[0] == '/':
		m = appendMember(append(m, `{"type":"row"`...), "key", path[1:])
	default:
		return nil
	}
	var errs [2]error
	namespace, errs[0] = url.PathUnescape(namespace)
	table, errs[1] = url.PathUnescape(table)
	if errors.Join(errs[:]...) != nil {
		return nil
	}
	m = appendQuery(appendMember(appendMember(m, "namespace", namespace), "table", table), query)
	if m == nil || r.Method == http.MethodGet {
		return m
	}
	if r.IdempotencyKey != "" {
		m = appendMember(m, "idempotency_key", r.IdempotencyKey)
	}
	return append(append(m, `,"body":`...), r.Body...)
}

// small returns what r asks for, nil if it has something that only HTTP can carry.
func small(r *http.Request) *http1.Request {
	for name, values := range r.Header {
		switch {
		case name == "Authorization", name == "Idempotency-Key":
		case name == "Content-Type" && len(values) == 1 && values[0] == "application/json":
		default:
			return nil
		}
	}
	q := &http1.Request{
		Method: r.Method, Target: r.URL.RequestURI(), Authorization: r.Header.Get("Authorization"), IdempotencyKey: r.Header.Get("Idempotency-Key"),
	}
	if r.Method != http.MethodPost {
		return q
	}
	if r.GetBody == nil || r.ContentLength <= 0 || r.ContentLength > largestBody {
		return nil
	}
	body, err := r.GetBody()
	if err != nil {
		return nil
	}
	defer body.Close()
	if q.Body, err = io.ReadAll(body); err != nil {
		return nil
	}
	return q
}

// appendQuery appends the parameters of a request, or returns nil if it has others than a WebSocket
// takes.
func appendQuery(m []byte, query string) []byte {
	for query != "" {
		var one string
		one, query, _ = strings.Cut(query, "&")
		name, escaped, _ := strings.Cut(one, "=")
		value, err := url.QueryUnescape(escaped)
		switch {
		case err != nil:
			return nil
		case name == "mode", name == "at_least":
			m = appendMember(m, name, value)
		case name == "atomic" && (value == "true" || value == "false"):
			m = append(append(m, `,"atomic":`...), value...)
		default:
			return nil
		}
	}
	return m
}

func appendMember(m []byte, name, value string) []byte {
	m = append(append(append(m, `,"`...), name...), `":`...)
	text, _ := json.Marshal(value) // a string always has a form in JSON
	return append(m, text...)
}

// withID completes a message.
func withID(m []byte, id uint64) []byte {
	return append(strconv.AppendUint(append(m, `,"id":"`...), id, 10), `"}`...)
}

// answer is what the server says of a request.
type answer struct {
	status int
	body   []byte
	err    error // of the connection, in place of an answer
}

// parseAnswer reads a message of the server. ok is false if it answers no request of this package.
func parseAnswer(text []byte) (id uint64, a answer, ok bool) {
	gjson.ParseBytes(text).ForEach(func(name, value gjson.Result) bool {
		switch name.Str {
		case "id":
			var err error
			id, err = strconv.ParseUint(value.Str, 10, 64)
			ok = err == nil
		case "status":
			a.status = int(value.Num)
		case "body":
			a.body = []byte(value.Raw)
		}
		return true
	})
	return id, a, ok && a.status > 0
}
