package auth

import (
	"context"

	"kalamlog.dev/kalam/internal/security/identity"
)

// Foreign is what a token of an identity provider says of its bearer.
type Foreign struct {
	Name    string       // of the user; current_user_id() returns it
	Role    string       // the user's roles of this server, as identity.JoinRoles writes them
	Claims  string       // of the token, as a JSON object
	Expires int64        // when the token does, in microseconds; 0: never
	Key     identity.Key // that signed the token; nil if it cannot be withdrawn
}

// Verifier checks the tokens of identity providers. The error for a token that is not good is a
// *problem.Error Unauthorized; it never quotes the token.
type Verifier interface {
	Verify(ctx context.Context, token string) (Foreign, error)
	// Key returns the key that has an identity.Key.ID.
	Key(id string) identity.Key
}
