package reach

import (
	"math/rand/v2"
	"time"

	"kalamlog.dev/kalam/api/wire"
)

// The range within which the random part of a pause grows.
const (
	firstPause   = 100 * time.Millisecond
	longestPause = 10 * time.Second
)

// AskedPause returns how long a server under load asks the client to wait before it repeats a
// request. It is 0 for all other errors.
func AskedPause(e *wire.Error) time.Duration {
	switch {
	case e.Code != "overloaded" && e.Code != "rate_limited":
		return 0
	case e.RetryAfter == 0 && e.Code == "overloaded":
		return time.Second // the value of Retry-After
	}
	return time.Duration(e.RetryAfter * float64(time.Second))
}

// Pause returns how long to wait after the n-th failure in a row, from 0: the time that the server
// has asked for, and a random time that grows from it, so that its clients do not return together.
func Pause(asked time.Duration, n int) time.Duration {
	most := longestPause
	if first := max(firstPause, asked); first <= longestPause>>n {
		most = first << n
	}
	return asked + rand.N(most) + 1
}
