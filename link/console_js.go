package link

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall/js"

	"github.com/tidwall/gjson"
)

// reportOutage tells the console of the browser that the server does not answer.
func reportOutage(address string, err error) {
	js.Global().Get("console").Call("warn", fmt.Sprintf("link: %s does not answer, trying again: %v", address, err))
}

// refusedOrigin returns an error reply if r has failed because the server does not allow pages of
// this origin, else nil. A browser does not say why a request failed: the error page of a proxy,
// which lacks the CORS headers, looks the same. So the server is asked with a request whose refusal
// every page may read.
func refusedOrigin(r *http.Request) *http.Response {
	location := js.Global().Get("location")
	if !location.Truthy() || location.Get("origin").String() == r.URL.Scheme+"://"+r.URL.Host {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), defaultTimeout/2)
	defer cancel()
	address, _, _ := strings.Cut(r.URL.String(), "/v1/")
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(address, "/health")+"/health?origin", nil)
	if err != nil {
		return nil
	}
	response, err := fetch(q)
	if err != nil {
		return nil
	}
	body, err := io.ReadAll(response.Body)
	response.Body.Close()
	if err != nil || gjson.GetBytes(body, "error.code").Str != "forbidden" {
		return nil
	}
	response.Body, response.Request = io.NopCloser(bytes.NewReader(body)), r
	return response
}
