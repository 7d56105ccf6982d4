package link

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// Option changes a setting, of a client if it is passed to New, else of one request. An option that
// does not apply to a request is an error.
type Option struct {
	name string
	uses use
	set  func(*settings) error
}

// use says where an option applies.
type use uint8

const (
	forClient use = 1 << iota
	forSubscribe
	forStatement // Exec and Query
	forRows      // Insert, Upsert, Patch and Delete
	forRead
	forTransaction // always together with forStatement
	forWriter

	forAll = forClient | forSubscribe | forStatement | forRows | forRead
)

func (u use) String() string {
	switch u {
	case forClient:
		return "a client"
	case forSubscribe:
		return "a subscription"
	case forStatement, forStatement | forTransaction:
		return "a statement"
	case forRead:
		return "a read by key"
	case forWriter:
		return "a writer"
	default:
		return "a write of rows"
	}
}

// settings are the values that options set.
type settings struct {
	client    *http.Client
	tls       *tls.Config // nil: the default
	pipelined bool
	header    http.Header
	tokens    *tokens // nil: there are none that expire
	backoff   backoff
	silence   time.Duration // a live query's connection without data for so long is considered dead
	onRetry   func(error)   // nil: the client reports retries itself
	ownWrites bool
	timeout   time.Duration // an attempt without an answer for so long is given up
	unordered bool
	isolation IsolationLevel
	session   *session

	namespace string
	atLeast   string
	params    []json.RawMessage
	key       string // idempotency key
	atomic    *bool

	linger     time.Duration
	bufferSize int

	from     string
	snapshot *bool
	lastRows int
	dialect  string
	coalesce string
	name     string
	replace  bool
}

func (s *settings) apply(u use, options []Option) error {
	var faults []error
	for _, o := range options {
		if o.uses&u == 0 {
			faults = append(faults, fmt.Errorf("link: %s is not an option of %s", o.name, u))
		} else if err := o.set(s); err != nil {
			faults = append(faults, fmt.Errorf("link: %s: %w", o.name, err))
		}
	}
	return errors.Join(faults...)
}

// option returns an Option that cannot fail.
func option(name string, uses use, set func(*settings)) Option {
	return Option{name: name, uses: uses, set: func(s *settings) error {
		set(s)
		return nil
	}}
}

// HTTPClient makes the client send its requests through h. h must not have a Timeout, because live
// queries stay open.
func HTTPClient(h *http.Client) Option {
	return option("HTTPClient", forClient, func(s *settings) { s.client = h })
}

// TLS sets how the client checks the certificate of an https server: RootCAs for an authority of your
// own, say. It is for clients without HTTPClient, and not for browsers, which have their own settings.
func TLS(config *tls.Config) Option {
	return option("TLS", forClient, func(s *settings) { s.tls = config })
}

// Pipelined has the writes of rows and the reads by key of all goroutines share a WebSocket, on which
// many are under way at once. It is for programs with many such requests at a time: they get several
// times as many done. Large writes, requests with headers of their own and those to a server behind a
// proxy that takes no WebSockets go over HTTP as usual. In a browser or in Node it changes nothing.
func Pipelined() Option {
	return option("Pipelined", forClient, func(s *settings) { s.pipelined = true })
}

// Header adds a header to every request.
func Header(name, value string) Option {
	return option("Header", forAll, func(s *settings) {
		if s.header == nil {
			s.header = make(http.Header)
		}
		s.header.Set(name, value)
	})
}

// Token adds a bearer token to every request.
func Token(token string) Option { return Header("Authorization", "Bearer "+token) }

// TokenFrom gets the bearer tokens of every request from f: the first one, and another when the one
// before is about to expire or the server refuses it. Live queries go on with the new one. f may be
// called from any goroutine, one at a time, and must return when its context ends. If it fails, or
// has no new token yet, it is called again for as long as Patience says. It must return tokens of
// one user: see Client.SetToken.
func TokenFrom(f func(context.Context) (string, error)) Option {
	return option("TokenFrom", forClient, func(s *settings) { s.tokens = newTokens(f) })
}

// Backoff sets the pauses before a request is sent again and before a live query connects again.
// They are random: up to first after the first failure, then growing up to longest. The default is
// 100 ms and 10 s. A time that the server asks for is added, and replaces first if it is longer.
// The pauses of a live query start over only after a connection has lasted for longest.
func Backoff(first, longest time.Duration) Option {
	return Option{name: "Backoff", uses: forClient, set: func(s *settings) error {
		if first <= 0 || longest < first {
			return fmt.Errorf("%s to %s is not a range of pauses", first, longest)
		}
		s.backoff.first, s.backoff.longest = first, longest
		return nil
	}}
}

// Patience is how long a statement or write is sent again after a failure that may pass, such as a
// lost connection or a server that restarts. The default is 30 s. Live queries connect again until
// they are closed.
func Patience(d time.Duration) Option {
	return option("Patience", forClient|forStatement|forRows|forRead, func(s *settings) { s.backoff.patience = d })
}

// Timeout is how long an attempt waits for a silent server before the request is sent again. The
// default is 10 s. Later attempts and large requests get more time, and a statement as much as the
// server works on it.
func Timeout(d time.Duration) Option {
	return Option{name: "Timeout", uses: forAll, set: func(s *settings) error {
		if d <= 0 {
			return fmt.Errorf("%s is not a positive duration", d)
		}
		s.timeout = d
		return nil
	}}
}

// Unordered sends writes regardless of earlier ones that are being retried or are overdue. By
// default they wait for those, and are then sent one at a time in the order of the calls. It is for
// programs whose goroutines write independently of each other.
func Unordered() Option {
	return option("Unordered", forClient|forStatement|forRows, func(s *settings) { s.unordered = true })
}

// OnRetry calls f with the reason before a request is sent again or a live query connects again. f
// is called in the goroutine that waits for the request. Without this option the client logs a
// warning when the server has not answered for two seconds: through slog.Default, in a browser on
// the console.
func OnRetry(f func(error)) Option {
	return option("OnRetry", forAll, func(s *settings) { s.onRetry = f })
}

// ReadOwnWrites makes every query and live query of the client include the client's earlier writes,
// on whichever node of a cluster it runs.
func ReadOwnWrites() Option {
	return option("ReadOwnWrites", forClient, func(s *settings) { s.ownWrites = true })
}

// Namespace is the namespace of tables that a statement names without one. The default is
// "default".
func Namespace(name string) Option {
	return option("Namespace", forClient|forSubscribe|forStatement, func(s *settings) { s.namespace = name })
}

// AtLeast makes a statement, a read by key or a live query include everything up to position, which
// is the Position of a write's reply or of a Subscription. It can also be a WAL position of a
// PostgreSQL server that Kalam follows, such as "0/16B3748" or "shop@0/16B3748".
func AtLeast(position string) Option {
	return option("AtLeast", forSubscribe|forStatement|forRead, func(s *settings) { s.atLeast = position })
}

// Params sets the values of $1, $2, ... They are sent as encoding/json encodes them. Integers, and
// decimals given as strings, are exact.
func Params(values ...any) Option {
	return Option{name: "Params", uses: forSubscribe | forStatement, set: func(s *settings) error {
		s.params = make([]json.RawMessage, len(values))
		for i, v := range values {
			if _, ok := v.([]byte); ok {
				return fmt.Errorf("$%d is a blob, which JSON cannot hold: send it as text, and write from_base64($%d)", i+1, i+1)
			}
			raw, err := encode(v)
			if err != nil {
				return fmt.Errorf("$%d: %w", i+1, err)
			}
			s.params[i] = raw
		}
		return nil
	}}
}

// IdempotencyKey is the name under which the server remembers that a write was done. A write that
// is repeated with the same key, after a crash say, is not done again and gets the first answer. By
// default each call has a random key, so that the client can repeat it safely. With an empty key
// the request is sent only once.
func IdempotencyKey(key string) Option {
	return Option{name: "IdempotencyKey", uses: forStatement | forRows, set: func(s *settings) error {
		s.key = strings.Trim(key, " \t")
		if s.key == "" && key != "" {
			return fmt.Errorf(`the idempotency key %q is blank: use "" for no key`, key)
		}
		if strings.ContainsFunc(s.key, func(r rune) bool { return r < ' ' || r > '~' }) {
			return fmt.Errorf("the idempotency key %q is not printable ASCII", key)
		}
		return nil
	}}
}

// Atomic says whether a write is all or nothing. The default is false for rows: many rows are
// stored in several steps. It is true for statements, which lock their table if they change very
// many rows.
func Atomic(on bool) Option {
	return option("Atomic", forStatement|forRows, func(s *settings) { s.atomic = &on })
}

// Linger is how long a row of a Writer may wait for others to share its request. The default is
// 5 ms.
func Linger(d time.Duration) Option {
	return option("Linger", forClient|forWriter, func(s *settings) { s.linger = d })
}

// BufferSize is the size in bytes of the unacknowledged rows at which Writer.Append waits. The
// default is 256 KiB.
func BufferSize(bytes int) Option {
	return Option{name: "BufferSize", uses: forClient | forWriter, set: func(s *settings) error {
		if bytes <= 0 {
			return fmt.Errorf("%d is not a positive size", bytes)
		}
		s.bufferSize = bytes
		return nil
	}}
}

// From makes a live query start after position, without initial rows. "offset:N" starts with the
// change that has offset N.
func From(position string) Option {
	return option("From", forSubscribe, func(s *settings) { s.from = position })
}

// Snapshot says whether a live query starts with the rows that match now. The default is true.
func Snapshot(on bool) Option {
	return option("Snapshot", forSubscribe, func(s *settings) { s.snapshot = &on })
}

// Dialect selects the SQL dialect of a live query: "kalam", the default, or "postgres".
func Dialect(name string) Option {
	return option("Dialect", forSubscribe, func(s *settings) { s.dialect = name })
}

// LastRows limits the initial rows to the n that were changed last.
func LastRows(n int) Option {
	return option("LastRows", forSubscribe, func(s *settings) { s.lastRows = n })
}

// Coalesce merges changes of the same row that wait for a slow loop, so that the loop gets only the
// newest state.
func Coalesce() Option {
	return option("Coalesce", forSubscribe, func(s *settings) { s.coalesce = "key" })
}

// Name makes a live query durable: the server remembers the query, and the position that
// Subscription.Acknowledge has set. A later subscription with the same name, from any process,
// resumes there, and ends the one that is open.
func Name(name string) Option {
	return option("Name", forSubscribe, func(s *settings) { s.name = name })
}

// Replace puts the live query in the place of another one that the server remembers under the same
// Name. Without it that is an error.
func Replace() Option {
	return option("Replace", forSubscribe, func(s *settings) { s.replace = true })
}
