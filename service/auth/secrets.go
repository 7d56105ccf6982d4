package auth

import (
	"fmt"
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// The kinds of rows in system.credentials.
const (
	passwordKind = string(credential.Password) // name is the role's
	scramKind    = string(credential.SCRAM)    // the same
	tokenKind    = string(credential.Token)    // name is the token's id
	keyKind      = string(credential.Key)      // name is what it is for, such as credential.SigningKey
)

// mostSecrets is how many rows are kept in memory, those that do not exist included.
const mostSecrets = 10_000

// secrets reads system.credentials. It keeps what it has read until the table changes, which the
// end of its log tells.
type secrets struct {
	log       *log.Log
	state     *materializer.Materializer
	partition log.Partition

	mu    sync.RWMutex // guards what follows
	end   log.Offset   // of the table's log when the rows were read
	known map[secretKey]string
}

type secretKey struct{ kind, name string }

func newSecrets(l *log.Log, m *materializer.Materializer) *secrets {
	return &secrets{log: l, state: m, partition: log.Partition{Table: catalog.SystemCredentials}, known: make(map[secretKey]string)}
}

// now returns the end of the table's log, which tells whether it has changed.
func (s *secrets) now() log.Offset { return s.log.End(s.partition) }

// has reports whether there is a secret of the kind and name.
func (s *secrets) has(kind, name string) (bool, error) {
	secret, err := s.get(kind, name)
	return secret != "", err
}

// get returns what is stored, "" if nothing is.
func (s *secrets) get(kind, name string) (string, error) {
	key := secretKey{kind, name}
	end := s.now() // before the row is read: what is older is read again
	s.mu.RLock()
	secret, ok := s.known[key]
	ok = ok && s.end == end
	s.mu.RUnlock()
	if ok {
		return secret, nil
	}
	secret, err := s.read(key)
	if err != nil {
		return "", err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.end != end || len(s.known) >= mostSecrets {
		s.end = end
		clear(s.known)
	}
	s.known[key] = secret
	return secret, nil
}

func (s *secrets) read(key secretKey) (string, error) {
	encoded, err := row.EncodeKey(nil, []datum.Value{datum.TextOf(key.kind), datum.TextOf(key.name)})
	if err != nil {
		return "", fmt.Errorf("look for credentials: %w", err)
	}
	t := s.state.Catalog().TableByID(catalog.SystemCredentials)
	row, _, err := s.state.Row(t, s.partition.ID, encoded)
	if problem.Is(err, problem.KeyNotFound) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read credentials: %w", err)
	}
	return row.Row.Column(2).Str(), nil
}
