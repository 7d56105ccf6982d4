package auth

import (
	"strconv"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
)

// A client that guesses gets the same answer to the right password as to a wrong one, although the
// right one is remembered.
func TestRememberedPasswordsAreLimitedToo(t *testing.T) {
	t.Parallel()
	const office, guesser = "198.51.100.1", "192.0.2.1" // the second is the address of request
	for name, prepare := range map[string]func(s *Service){
		"from another network":    func(*Service) {},
		"from the user's network": func(s *Service) { s.passwords.guesses.admit("ann", guesser) },
		"from a network that must wait already": func(s *Service) {
			for i := range freeGuesses {
				s.passwords.guesses.begin(strconv.Itoa(i), guesser)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			s := r.service(nil)
			_, err := s.Password(t.Context(), "ann", "secret", office)
			must(t, err)
			prepare(s)
			_, err = s.FromRequest(request(basic("ann", "secret"), "/"))
			must(t, err)
			for range freeGuesses {
				s.passwords.guesses.begin("ann", guesser)
			}
			_, wrong := s.FromRequest(request(basic("ann", "wrong"), "/"))
			_, right := s.FromRequest(request(basic("ann", "secret"), "/"))
			if !problem.Is(right, problem.RateLimited) || !problem.Is(wrong, problem.RateLimited) || problem.As(right).Retry != problem.As(wrong).Retry {
				t.Errorf("the right password: %v, a wrong one: %v", right, wrong)
			}
			if _, err := s.Password(t.Context(), "ann", "secret", office); err != nil {
				t.Errorf("ann in her office: %v", err)
			}
			r.pass(namePause)
			if _, err := s.FromRequest(request(basic("ann", "secret"), "/")); err != nil {
				t.Errorf("after the pause: %v", err)
			}
		})
	}
}

func TestManyNamesDoNotResetACount(t *testing.T) {
	t.Parallel()
	g := newGuesses(newRig(t))
	for range freeGuesses {
		g.begin("ann", "192.0.2.1")
	}
	for i := range 3 * mostCounted {
		g.begin(strconv.Itoa(i), "192.0.2.1")
	}
	if g.admit("ann", "192.0.2.1") == 0 {
		t.Error("the guesses at ann's password were forgotten")
	}
}

func TestGuessesAfterTheClockWasSetBack(t *testing.T) {
	t.Parallel()
	now := clock.NewManual(time.Now())
	g := newGuesses(now)
	for range 2 {
		if _, wait := g.begin("ann", "192.0.2.1"); wait != 0 {
			t.Errorf("wait %v", wait)
		}
		now.Move(-time.Hour)
	}
}
