package credential

// Kind says what a row of system.credentials has the secret of.
type Kind string

// The kinds, and by what name a row of each is found.
const (
	Password Kind = "password" // the hash of a user's password, by the user's name
	SCRAM    Kind = "scram"    // the verifiers of the same password
	Token    Kind = "token"    // the hash of an API token's secret, by the token's id
	Lockout  Kind = "lockout"  // the time of a user's last NOLOGIN in microseconds, by the user's name
	Key      Kind = "key"      // a key of the server itself, by its purpose
)
