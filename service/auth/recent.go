package auth

import (
	"crypto/sha256"
	"sync"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
)

// mostRecent is how many tokens are remembered.
const mostRecent = 10_000

// recent remembers who was signed in by which signed token, until system.credentials
// changes. What the caller may do, and whether it may still sign in, is asked each time.
type recent struct {
	key []byte // known to this process alone, so that what is remembered tells nothing

	mu  sync.RWMutex // guards what follows
	end log.Offset   // of the log of system.credentials
	by  map[mark]signIn
}

type signIn struct {
	name  string
	login identity.Login
}

// mark is what is remembered of a secret.
type mark [sha256.Size]byte

// markOf returns the mark of some texts; key is a random one.
func markOf(key []byte, texts ...string) mark {
	all := append(make([]byte, 0, 512), key...)
	for _, t := range texts {
		all = append(append(all, t...), 0)
	}
	return sha256.Sum256(all)
}

func (r *recent) get(m mark, end log.Offset) (signIn, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	s, ok := r.by[m]
	return s, ok && r.end == end
}

// put remembers a caller. end is that of the log before the header was checked.
func (r *recent) put(m mark, end log.Offset, c *identity.Caller) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.end != end || len(r.by) >= mostRecent {
		r.end = end
		clear(r.by)
	}
	r.by[m] = signIn{c.Name, c.Login}
}
