package rights

import (
	"cmp"
	"time"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/security/identity"
)

// Limits bounds what one user, or one token, may use at a time. Zero is no limit of its own.
type Limits struct {
	Requests    int           `json:"requests,omitempty"`     // a second
	Connections int           `json:"connections,omitempty"`  // that stay: WebSockets and streams of events
	LiveQueries int           `json:"live_queries,omitempty"` // at a time
	Body        size.Bytes    `json:"body,omitempty"`         // of a request
	QueryMemory size.Bytes    `json:"query_memory,omitempty"` // of each query, and of all open transactions
	Statement   time.Duration `json:"statement,omitempty"`    // the statements of a request together, in nanoseconds
	ByteRates
}

// ByteRates are the limits for Kafka records, in bytes per second. They need feature.Conversions.
type ByteRates struct {
	Producer size.Bytes `json:"producer_byte_rate,omitempty"`
	Consumer size.Bytes `json:"consumer_byte_rate,omitempty"`
}

// The names of the ByteRates, in SQL and in Kafka.
const (
	ProducerByteRate = "producer_byte_rate"
	ConsumerByteRate = "consumer_byte_rate"
)

// Or returns l with the limits of next where l has none.
func (l Limits) Or(next Limits) Limits {
	return Limits{
		Requests: cmp.Or(l.Requests, next.Requests), Connections: cmp.Or(l.Connections, next.Connections),
		LiveQueries: cmp.Or(l.LiveQueries, next.LiveQueries), Body: cmp.Or(l.Body, next.Body),
		QueryMemory: cmp.Or(l.QueryMemory, next.QueryMemory), Statement: cmp.Or(l.Statement, next.Statement),
		ByteRates: ByteRates{cmp.Or(l.Producer, next.Producer), cmp.Or(l.Consumer, next.Consumer)},
	}
}

// Within returns the smaller one of each two limits.
func (l Limits) Within(other Limits) Limits {
	return Limits{
		Requests: lower(l.Requests, other.Requests), Connections: lower(l.Connections, other.Connections),
		LiveQueries: lower(l.LiveQueries, other.LiveQueries), Body: lower(l.Body, other.Body),
		QueryMemory: lower(l.QueryMemory, other.QueryMemory), Statement: lower(l.Statement, other.Statement),
		ByteRates: ByteRates{lower(l.Producer, other.Producer), lower(l.Consumer, other.Consumer)},
	}
}

// lower returns the smaller one of two limits, of which 0 is none.
func lower[L int | size.Bytes | time.Duration](a, b L) L {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// LimitsOf returns the limits of a caller's role. Of several roles, the first that sets a limit
// decides it.
func (r *Rights) LimitsOf(c *identity.Caller) (limits Limits) {
	if !c.Login.Foreign {
		return r.roleLimits(c.Name)
	}
	for role := range c.Login.Roles() {
		limits = limits.Or(r.roleLimits(role))
	}
	return limits
}

func (r *Rights) roleLimits(name string) Limits {
	if role := r.Role(name); role != nil {
		return role.Limits
	}
	return Limits{}
}

// TokenLimits returns the limits of the API token that a caller has used, if any.
func (r *Rights) TokenLimits(c *identity.Caller) Limits {
	if c.Login.Token == "" {
		return Limits{}
	}
	if t := r.Token(c.Login.Token); t != nil {
		return t.Limits
	}
	return Limits{}
}
