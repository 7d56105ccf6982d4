package wire

import "encoding/json"

// SubscribeRequest is the body of POST /v1/subscribe, and of a subscription on a WebSocket.
type SubscribeRequest struct {
	ID     string            `json:"id,omitempty"`     // of a stored query, in place of sql
	SQL    string            `json:"sql,omitempty"`    // SELECT ...
	Params []json.RawMessage `json:"params,omitempty"` // values of $1, $2, ...
	// of an unqualified table name; default "default"
	Namespace string `json:"namespace,omitempty"`
	// "postgres" for PostgreSQL's dialect; default "kalam"
	Dialect string `json:"dialect,omitempty"`
	// begin behind this position, without initial rows; also a time, earliest or latest
	From string `json:"from,omitempty"`
	// begin with the matching rows; default true
	Snapshot *bool `json:"snapshot,omitempty"`
	LastRows int   `json:"last_rows,omitempty"` // only the newest n of them; 0: all
	// "key": the changes of a row that wait are put together
	Coalesce string `json:"coalesce,omitempty"`
	AtLeast  string `json:"at_least,omitempty"` // start no earlier than here
	// seconds that a client waits for one reply with events; nil: it wants a stream
	Poll *float64 `json:"poll,omitempty"`

	Name    string `json:"name,omitempty"`    // of a durable live query
	Replace bool   `json:"replace,omitempty"` // what is stored under the name
	// auto or client: what moves the position that is stored under the name; default auto
	Ack string `json:"ack,omitempty"`
}

// Subscribed is the payload of a live query's first event.
type Subscribed struct {
	ID      string   `json:"id"`
	SQL     string   `json:"sql"`
	Table   string   `json:"table"`
	Columns []Column `json:"columns"` // of the rows in all its events

	// Warnings name the tables that do not follow their source. The event "warnings" replaces them.
	Warnings []string `json:"warnings,omitempty"`
}

// SetQuery is an element of the member "queries" of a subscription request, which starts several
// live queries that advance together. The fields are those of SubscribeRequest.
type SetQuery struct {
	SQL       string            `json:"sql"`
	Params    []json.RawMessage `json:"params,omitempty"`
	Namespace string            `json:"namespace,omitempty"`
	Dialect   string            `json:"dialect,omitempty"`
	From      string            `json:"from,omitempty"`
	LastRows  int               `json:"last_rows,omitempty"`
}
