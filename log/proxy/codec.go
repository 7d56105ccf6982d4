package proxy

import (
	"encoding/base64"
	"encoding/json"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
)

// Encode returns a plain value as text that is valid in a header.
func Encode(v any) string {
	text, _ := json.Marshal(v) // the value is plain
	return base64.RawStdEncoding.EncodeToString(text)
}

// Decode is the inverse of Encode.
func Decode(text string, v any) error {
	raw, err := base64.RawStdEncoding.DecodeString(text)
	if err == nil {
		err = json.Unmarshal(raw, v)
	}
	if err != nil {
		return fmt.Errorf("decode %T of another node: %w", v, err)
	}
	return nil
}

// failure is the encoded form of an error.
type failure struct {
	Refused bool
	Missing log.GroupSet
	Problem problem.Error
	Cause   string
}

// EncodeError returns the argument of DecodeError.
func EncodeError(err error) string {
	f := failure{Refused: IsRefusal(err)}
	f.Missing, _ = log.GroupsElsewhere(err)
	if known := problem.As(err); known != nil {
		f.Problem, f.Problem.Err = *known, nil
	} else {
		f.Cause = err.Error()
	}
	return Encode(&f)
}

// DecodeError returns the error of a host. That of a refusal is one of log.Elsewhere, whose groups may be
// empty.
func DecodeError(text string) *problem.Error {
	var f failure
	switch err := Decode(text, &f); {
	case err != nil:
		return problem.New(problem.Internal, "the server failed").Because(err)
	case f.Refused:
		return log.Elsewhere(f.Missing)
	case f.Cause != "":
		return problem.New(problem.Internal, "the server failed").Because(fmt.Errorf("on another node: %s", f.Cause))
	}
	return &f.Problem
}

// caller is the encoded form of an identity.Caller.
type caller struct {
	identity.Caller
	SignedIn *identity.Caller // nil unless the caller has assumed a role
	Origin   identity.Origin
	KeyID    string
	Settings map[string]string
}

// checkedKey is an identity.Key whose withdrawal only the front notices.
type checkedKey string

func (k checkedKey) ID() string    { return string(k) }
func (checkedKey) Withdrawn() bool { return false }

// EncodeCaller returns the text that stands for a caller in a request.
func EncodeCaller(c identity.Caller) string {
	f := caller{Origin: c.Login.Origin(), Settings: c.Login.Settings.Values()}
	if c.Login.Key != nil {
		f.KeyID = c.Login.Key.ID()
	}
	c.Login.Key, c.Login.Settings = nil, nil
	if f.Caller = c; c.Login.Assumed() {
		f.SignedIn = new(c.SignedIn())
	}
	return Encode(&f)
}

// DecodeCaller is the inverse of EncodeCaller.
func DecodeCaller(text string) (identity.Caller, error) {
	var f caller
	if err := Decode(text, &f); err != nil {
		return identity.Caller{}, err
	}
	if f.SignedIn != nil {
		assumed := f.Login
		f.Login = f.SignedIn.As(f.Name, f.Origin).Login
		f.Login.Since, f.Login.Epoch = assumed.Since, assumed.Epoch
	}
	if f.KeyID != "" {
		f.Login.Key = checkedKey(f.KeyID)
	}
	if f.Settings != nil {
		f.Login.Settings = identity.NewSettings(f.Settings)
	}
	return f.Caller, nil
}
