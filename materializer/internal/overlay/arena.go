package overlay

// ArenaChunk is the most that an arena allocates at a time. It starts smaller, because each transaction
// has an arena.
const ArenaChunk = 256 << 10

// Arena hands out memory that lives until reset: a step's rows and keys come and go together.
type Arena struct {
	last []byte // kept over resets
	free []byte // capacity not handed out yet
}

// Bytes returns n bytes that may hold anything.
func (a *Arena) Bytes(n int) []byte {
	if n > len(a.free) {
		if n > ArenaChunk {
			return make([]byte, n)
		}
		a.last = make([]byte, min(2*len(a.last)+4*n, ArenaChunk))
		a.free = a.last
	}
	b := a.free[:n:n]
	a.free = a.free[n:]
	return b
}

// Copy returns a copy of b.
func (a *Arena) Copy(b []byte) []byte {
	c := a.Bytes(len(b))
	copy(c, b)
	return c
}

// reset takes everything back.
func (a *Arena) reset() { a.free = a.last }
