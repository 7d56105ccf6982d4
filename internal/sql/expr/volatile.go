package expr

import (
	"strings"

	"kalamlog.dev/kalam/internal/problem"
)

// volatile describes a function whose result differs between statements or between calls. The node that proposes a write calls it and puts the result into the log, so that
// all replicas apply the same value.
type volatile struct {
	kind  FunctionKind
	value func(Session) (Value, error)
	claim bool // it is jwt, which has an argument; value is nil

	column string // the catalog's name for the function as the DEFAULT of a column
	fills  []Kind // kinds of columns with this DEFAULT; nil if column names another function
}

// ClaimFunction is the name of the function that returns a claim of the user's token.
const ClaimFunction = "jwt"

// Session holds what the results of volatile functions depend on.
type Session struct {
	Now   int64 // microseconds since 1970-01-01 UTC
	User  string
	Role  string
	Claim func(path string) (string, bool) // of the user's token
	IDs   interface {
		UUIDv7() (Value, error)
		ULID() Value
		Snowflake(now int64) int64
	}
}

// Call returns the result of a volatile function. ok is false if there is none of that name.
func (s Session) Call(n Call) (v Value, ok bool, err error) {
	f := functionOf(n.Name)
	switch {
	case f == nil || f.volatile == nil:
		return Value{}, false, nil
	case f.volatile.claim:
		v, err = s.claim(n)
	case len(n.Args) > 0:
		err = problem.New(problem.TypeMismatch, "%s takes no arguments", f.call)
	default:
		v, err = f.volatile.value(s)
	}
	return v, true, err
}

// Calls reports whether an expression calls a function of a kind.
func Calls(n Node, kind FunctionKind) (found bool) {
	Rewrite(n, func(n Node) Node {
		f, ok := n.(Call)
		found = found || ok && FunctionKindOf(f.Name) == kind
		return n
	})
	return found
}

// claim evaluates jwt(path).
func (s Session) claim(n Call) (Value, error) {
	wrong := problem.New(problem.TypeMismatch, "jwt takes the path of a claim as a constant text").WithHint("write jwt('sub') or jwt('app.tenant')")
	if len(n.Args) != 1 {
		return Value{}, wrong
	}
	path, err := Constant(n.Args[0])
	if err != nil || !path.IsNull() && path.Kind() != Text {
		return Value{}, wrong.Because(err)
	}
	if path.IsNull() || s.Claim == nil {
		return Value{}, nil
	}
	text, ok := s.Claim(path.Str())
	if !ok {
		return Value{}, nil
	}
	return TextOf(text), nil
}

func volatileFunctions() []function {
	now := func(s Session) (Value, error) { return IntOf(TimestampTZ, s.Now), nil }
	return []function{
		{
			call: "now()", aliases: "current_timestamp get_current_timestamp transaction_timestamp", about: "the time of the statement", gives: "TIMESTAMPTZ",
			volatile: &volatile{kind: Clock, value: now, column: "now", fills: []Kind{Timestamp, TimestampTZ, Date, Time}},
		},
		{
			call: "localtimestamp", aliases: "current_localtimestamp", about: "the time of the statement in UTC, without a time zone", gives: "TIMESTAMP",
			volatile: &volatile{kind: Clock, value: func(s Session) (Value, error) { return IntOf(Timestamp, s.Now), nil }, column: "now"},
		},
		{
			call: "current_date", aliases: "today", about: "the current date in UTC", gives: "DATE",
			volatile: &volatile{kind: Clock, value: func(s Session) (Value, error) { return IntOf(Date, floorDiv(s.Now, microsPerDay)), nil }, column: "now"},
		},
		{
			call: "uuid_v7()", aliases: "uuidv7 gen_random_uuid uuid", about: "a random, time-ordered ID, although the last two aliases are not time-ordered in a query", gives: "UUID",
			volatile: &volatile{kind: Random, value: func(s Session) (Value, error) { return s.IDs.UUIDv7() }, column: "uuid_v7", fills: []Kind{UUID, Text}},
		},
		{
			call: "ulid()", about: "a random, time-ordered ID of 26 letters and digits; not available in a SELECT", gives: "TEXT",
			volatile: &volatile{kind: Random, value: func(s Session) (Value, error) { return s.IDs.ULID(), nil }, column: "ulid", fills: []Kind{Text}},
		},
		{
			call: "snowflake_id()", about: "a time-ordered ID with 41 bits for milliseconds, 10 for the node and 12 for a counter; not available in a SELECT", gives: "BIGINT",
			volatile: &volatile{kind: Random, value: func(s Session) (Value, error) { return IntOf(BigInt, s.IDs.Snowflake(s.Now)), nil }, column: "snowflake_id", fills: []Kind{BigInt}},
		},
		{
			call: "current_user_id()", aliases: "current_user", about: "the name of the user", gives: "TEXT",
			volatile: &volatile{kind: Caller, value: func(s Session) (Value, error) { return TextOf(s.User), nil }, column: "current_user_id", fills: []Kind{Text, UUID, SmallInt, Integer, BigInt}},
		},
		{
			call: "current_role()", about: "the user's role if the token is from an external issuer, otherwise the name of the user", gives: "TEXT",
			volatile: &volatile{kind: Caller, value: func(s Session) (Value, error) { return TextOf(s.Role), nil }, column: "current_role", fills: []Kind{Text}},
		},
		{
			call: "jwt(path)", about: "a claim of the user's token, such as `jwt('app.tenant')`, or NULL if there is no such claim", gives: "TEXT",
			volatile: &volatile{kind: Caller, claim: true, column: ClaimFunction, fills: []Kind{Text, UUID, SmallInt, Integer, BigInt, Bool}},
		},
	}
}

// DefaultFunction returns the name under which the catalog stores the DEFAULT name(). It returns ""
// if the function cannot be a DEFAULT.
func DefaultFunction(name string) string {
	if f := functionOf(name); f != nil && f.volatile != nil {
		return f.volatile.column
	}
	return ""
}

// DefaultKinds returns the kinds of columns that can have a function as their DEFAULT. function is
// its name in the catalog. The result is empty if there is no such function.
func DefaultKinds(function string) []Kind {
	if f := functionOf(function); f != nil && f.volatile != nil && f.name() == function {
		return f.volatile.fills
	}
	return nil
}

// DefaultFunctions returns a list of the calls that can be a DEFAULT, for an error message.
func DefaultFunctions() string {
	var calls []string
	for _, f := range volatileFunctions() {
		if f.volatile.fills != nil {
			calls = append(calls, f.call)
		}
	}
	last := len(calls) - 1
	return strings.Join(calls[:last], ", ") + " or " + calls[last]
}
