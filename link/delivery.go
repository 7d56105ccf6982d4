package link

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
)

// delivery tracks whether any attempt of a request may have taken effect.
type delivery struct {
	possible bool
}

// do sends q. It counts the connections, because a transport repeats a request whose idle connection
// fails, and reports only the last outcome. d may be nil.
func (d *delivery) do(client *http.Client, q *http.Request) (*http.Response, error) {
	if d == nil {
		return client.Do(q)
	}
	var connections atomic.Int32
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connections.Add(1) }}
	response, err := client.Do(q.WithContext(httptrace.WithClientTrace(q.Context(), trace)))
	failure, ok := errors.AsType[*net.OpError](err)
	unconnected := ok && failure.Op == "dial" && connections.Load() == 0
	unauthorized := err == nil && response.StatusCode == http.StatusUnauthorized && connections.Load() <= 1
	if !unconnected && !unauthorized {
		d.possible = true
	}
	return response, err
}
