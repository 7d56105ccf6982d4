package builtin

import (
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// volatile describes a function whose result differs between statements or between calls. The node
// that proposes a write calls it and puts the result into the log, so that all replicas apply
// the same value.
type volatile struct {
	kind  funckind.FunctionKind
	value func(Environment) (datum.Value, error)
	// lookUp replaces value if the function has arguments.
	lookUp func(s Environment, arguments int, argument func(int) (datum.Value, error)) (datum.Value, error)

	column string       // the catalog's name for the function as the DEFAULT of a column
	fills  []datum.Kind // kinds of columns with this DEFAULT; nil if column names another function
}

// ClaimFunction is the name of the function that returns a claim of the user's token.
const ClaimFunction = "jwt"

// The names of current_setting for custom settings, of session_user and of current_user. DuckDB has
// functions of its own for these.
const (
	SettingFunction     = "pg_current_setting"
	SessionUserFunction = "pg_session_user"
	CurrentUserFunction = "pg_current_user"
)

// Environment holds what the results of volatile functions depend on.
type Environment struct {
	Now    int64 // microseconds since 1970-01-01 UTC
	User   string
	UserID string // differs from User in a SECURITY DEFINER routine
	Role   string
	Claim  func(path string) (string, bool) // of the user's token
	IDs    interface {
		UUIDv7() (datum.Value, error)
		ULID() datum.Value
		Snowflake(now int64) int64
	}

	SessionUser string            // empty: there is no session, and only the types of results matter
	Settings    map[string]string // the custom ones
}

// Call returns the result of a volatile function. ok is false if there is none of that name.
// argument evaluates one of the arguments.
func (s Environment) Call(name string, arguments int, argument func(int) (datum.Value, error)) (v datum.Value, ok bool, err error) {
	f := functionOf(name)
	switch {
	case f == nil || f.volatile == nil:
		return datum.Value{}, false, nil
	case f.volatile.lookUp != nil:
		v, err = f.volatile.lookUp(s, arguments, argument)
	case arguments > 0:
		err = problem.New(problem.TypeMismatch, "%s takes no arguments", f.call)
	default:
		v, err = f.volatile.value(s)
	}
	return v, true, err
}

// claim evaluates jwt(path).
func (s Environment) claim(arguments int, argument func(int) (datum.Value, error)) (datum.Value, error) {
	wrong := problem.New(problem.TypeMismatch, "jwt takes the path of a claim as a constant text").WithHint("write jwt('sub') or jwt('app.tenant')")
	if arguments != 1 {
		return datum.Value{}, wrong
	}
	path, err := argument(0)
	if err != nil || !path.IsNull() && path.Kind() != datum.Text {
		return datum.Value{}, wrong.Because(err)
	}
	if path.IsNull() || s.Claim == nil {
		return datum.Value{}, nil
	}
	text, ok := s.Claim(path.Str())
	if !ok {
		return datum.Value{}, nil
	}
	return datum.TextOf(text), nil
}

// setting evaluates current_setting(name [, missing_ok]).
func (s Environment) setting(arguments int, argument func(int) (datum.Value, error)) (none datum.Value, _ error) {
	wrong := problem.New(problem.TypeMismatch, "current_setting takes a constant name, and optionally a constant boolean")
	args := []datum.Value{datum.TextOf(""), datum.BoolOf(false)}
	if arguments < 1 || arguments > len(args) {
		return none, wrong
	}
	for i := range arguments {
		v, err := argument(i)
		if err != nil || v.Kind() != args[i].Kind() {
			return none, wrong.Because(err)
		}
		args[i] = v
	}
	if text, ok := s.Settings[strings.ToLower(args[0].Str())]; ok || s.SessionUser == "" {
		return datum.TextOf(text), nil
	}
	if args[1].Bool() {
		return none, nil
	}
	return none, problem.New(problem.UnknownSetting, "unrecognized configuration parameter %.100q", args[0].Str())
}

func volatileFunctions() []function {
	now := func(s Environment) (datum.Value, error) { return datum.IntOf(datum.TimestampTZ, s.Now), nil }
	return []function{
		{
			call: "now()", aliases: "current_timestamp get_current_timestamp transaction_timestamp", about: "the time of the statement", gives: "TIMESTAMPTZ",
			volatile: &volatile{kind: funckind.Clock, value: now, column: "now", fills: []datum.Kind{datum.Timestamp, datum.TimestampTZ, datum.Date, datum.Time}},
		},
		{
			call: "localtimestamp", aliases: "current_localtimestamp", about: "the time of the statement in UTC, without a time zone", gives: "TIMESTAMP",
			volatile: &volatile{kind: funckind.Clock, value: func(s Environment) (datum.Value, error) { return datum.IntOf(datum.Timestamp, s.Now), nil }, column: "now"},
		},
		{
			call: "current_date", aliases: "today", about: "the current date in UTC", gives: "DATE",
			volatile: &volatile{kind: funckind.Clock, value: func(s Environment) (datum.Value, error) {
				return datum.IntOf(datum.Date, numeric.FloorDiv(s.Now, calendar.MicrosPerDay)), nil
			}, column: "now"},
		},
		{
			call: "uuid_v7()", aliases: "uuidv7 gen_random_uuid uuid", about: "a random, time-ordered ID; in a query, `gen_random_uuid` and `uuid` return IDs without an order", gives: "UUID",
			volatile: &volatile{kind: funckind.Random, value: func(s Environment) (datum.Value, error) { return s.IDs.UUIDv7() }, column: "uuid_v7", fills: []datum.Kind{datum.UUID, datum.Text}},
		},
		{
			call: "ulid()", about: "a random, time-ordered ID of 26 letters and digits; not available in a SELECT", gives: "TEXT",
			volatile: &volatile{kind: funckind.Random, value: func(s Environment) (datum.Value, error) { return s.IDs.ULID(), nil }, column: "ulid", fills: []datum.Kind{datum.Text}},
		},
		{
			call: "snowflake_id()", about: "a time-ordered ID with 41 bits for milliseconds, 10 for the node and 12 for a counter; not available in a SELECT", gives: "BIGINT",
			volatile: &volatile{kind: funckind.Random, value: func(s Environment) (datum.Value, error) {
				return datum.IntOf(datum.BigInt, s.IDs.Snowflake(s.Now)), nil
			}, column: "snowflake_id", fills: []datum.Kind{datum.BigInt}},
		},
		{
			call: "current_user_id()", about: "the name of the user, also within a `SECURITY DEFINER` routine", gives: "TEXT",
			volatile: &volatile{kind: funckind.Caller, value: func(s Environment) (datum.Value, error) { return datum.TextOf(s.UserID), nil }, column: "current_user_id", fills: nameKinds},
		},
		{
			call: "pg_current_user()", aliases: "current_user", about: "the name of the user, or of the owner within a `SECURITY DEFINER` routine", gives: "TEXT",
			volatile: &volatile{kind: funckind.Caller, value: func(s Environment) (datum.Value, error) { return datum.TextOf(s.User), nil }, column: CurrentUserFunction, fills: nameKinds},
		},
		{
			call: "current_role()", about: "the user's role if the token is from an external issuer, otherwise the name of the user", gives: "TEXT",
			volatile: &volatile{kind: funckind.Caller, value: func(s Environment) (datum.Value, error) { return datum.TextOf(s.Role), nil }, column: "current_role", fills: []datum.Kind{datum.Text}},
		},
		{
			call: "jwt(path)", about: "a claim of the user's token, such as `jwt('app.tenant')`, or NULL if there is no such claim", gives: "TEXT",
			volatile: &volatile{kind: funckind.Caller, lookUp: Environment.claim, column: ClaimFunction, fills: []datum.Kind{datum.Text, datum.UUID, datum.SmallInt, datum.Integer, datum.BigInt, datum.Bool}},
		},
		{
			call: "pg_session_user()", about: "the name of the user regardless of `SET ROLE`, usually written `session_user`", gives: "TEXT",
			volatile: &volatile{kind: funckind.Caller, value: func(s Environment) (datum.Value, error) { return datum.TextOf(s.SessionUser), nil }},
		},
		{
			call: "pg_current_setting(name, missing_ok)", about: "a custom setting of the session, usually written `current_setting('app.tenant')`", gives: "TEXT",
			volatile: &volatile{kind: funckind.Caller, lookUp: Environment.setting},
		},
	}
}

// nameKinds has the kinds of the columns whose default can be the name of a user.
var nameKinds = []datum.Kind{datum.Text, datum.UUID, datum.SmallInt, datum.Integer, datum.BigInt}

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
func DefaultKinds(function string) []datum.Kind {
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
